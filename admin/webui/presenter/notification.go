package presenter

import (
	"cmp"
	"slices"

	"quorumta/admin/api"
)

// maxDescribedBounces is the number of bounces that a message's page describes.
const maxDescribedBounces = 3

// describeNotification returns sentences that say whether the sender knows about a message's failures.
func describeNotification(n *api.Notification) Line {
	if len(n.Bounces) == 0 && !n.Incomplete {
		return NewLine("The sender was not notified.")
	}
	rank := map[api.BounceState]int{api.BounceQueued: 1, api.BounceDelivered: 2}
	worstFirst := slices.SortedStableFunc(slices.Values(n.Bounces), func(a, b api.Bounce) int { return cmp.Compare(rank[a.State], rank[b.State]) })
	var text Line
	for _, b := range worstFirst[:min(len(worstFirst), maxDescribedBounces)] {
		text = NewLine(endSentence(text), describeBounce(b))
	}
	if n.Incomplete || len(worstFirst) > maxDescribedBounces {
		text = NewLine(endSentence(text), "There may be bounces that are not listed here.")
	}
	if n.DeadLetter {
		text = NewLine(endSentence(text), "The message is retained as a ", TextLink(DeadLettersURL(""), "dead letter"), ".")
	}
	return text
}

// describeBounce returns a sentence about the state of a bounce.
func describeBounce(b api.Bounce) Line {
	link := TextLink(MessageURL(string(b.ID)), "bounce message")
	switch b.State {
	case api.BounceDelivered:
		return NewLine(Untrusted(b.To), " was notified with a ", link, ".")
	case api.BounceDropped:
		return NewLine(Untrusted(b.To), " was not notified, because the configuration dropped the ", link, ".")
	case api.BounceQueued:
		return NewLine("A ", link, " to ", Untrusted(b.To), " is still queued.")
	case api.BounceFailed:
		return NewLine(Untrusted(b.To), " was not notified, because the ", link, " failed too.")
	case api.BounceRemoved:
		return NewLine(Untrusted(b.To), " was not notified, because the ", link, " was removed.")
	}
	return NewLine("It is not known whether the ", link, " was delivered.")
}
