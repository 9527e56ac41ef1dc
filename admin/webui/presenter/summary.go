package presenter

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/summary"
)

// maxSummarized is the maximum number of recipients in a customer summary.
const maxSummarized = 1000

// customerSummary returns a plain-text account of a message's delivery that can be sent to a customer. It
// names only addresses that the sender used or an operator has corrected, and no blind copies, nodes or operators.
func customerSummary(c Clock, id mail.MessageID, show *api.ShowResponse, recipients *recipientStates) string {
	var b strings.Builder
	if e := acceptedEvent(id, show); e != nil {
		b.WriteString("We received the message ")
		if e.Subject != "" {
			fmt.Fprintf(&b, "“%s” ", RevealHidden(e.Subject))
		}
		if e.From != "" && e.From != "<>" {
			fmt.Fprintf(&b, "from %s ", RevealHidden(e.From))
		}
		fmt.Fprintf(&b, "%s.\n\n", c.fullDate(e.At))
		writeOmitted(&b, e.Acceptance)
	}
	s := newAccount(c, show, recipients)
	for _, originalAddress := range s.addresses[:min(len(s.addresses), maxSummarized)] {
		fmt.Fprintf(&b, "%s: %s\n", RevealHidden(originalAddress), s.describeAddress(originalAddress))
	}
	if others := len(s.addresses) - maxSummarized; others > 0 {
		fmt.Fprintf(&b, "Not listed: %s.\n", Plural(uint64(others), "more recipient", "more recipients"))
	}
	for _, to := range recipients.newAddresses(show.Resends) {
		fmt.Fprintf(&b, "We have also sent the message to %s: %s.\n", RevealHidden(to.Address), resentTexts[to.Outcome])
	}
	fmt.Fprintf(&b, "\n%s Our reference is %s.\n", c.ZoneNote(), id)
	return b.String()
}

// account holds the recipients of a customer summary.
type account struct {
	Clock
	*recipientStates
	// addresses lists the addresses that the sender or an operator gave, those with problems first. behind has their
	// final recipients, in the same order.
	addresses       []string
	finalRecipients map[string][]*recipientState
	// queued has the recipients of a queued message, by address. held is set if the whole message is held.
	queued map[string]*api.Recipient
	held   bool
	// uncertain maps an address to a recipient behind it for which an attempt has an unknown outcome.
	uncertain map[string]*recipientState
	// redirected lists the recipients that an operator has replaced.
	redirected []*recipientState
}

// newAccount groups the recipients of a message, except for blind copies, by the addresses that led to them.
func newAccount(c Clock, show *api.ShowResponse, recipients *recipientStates) *account {
	s := &account{Clock: c, recipientStates: recipients, finalRecipients: map[string][]*recipientState{}, queued: map[string]*api.Recipient{}}
	s.uncertain = map[string]*recipientState{}
	for _, recipient := range recipients.all {
		if (recipient.MayBeDelivered || recipient.MayBeDuplicate || recipient.State == summary.InDoubt) && !recipient.Copy && !recipient.Caught {
			s.uncertain[recipients.originalAddress(recipient)] = recipient
		}
		if recipient.ReplacedBy != "" {
			s.redirected = append(s.redirected, recipient)
		}
	}
	if m := show.Message; m != nil {
		s.held = m.Held || m.Restored
		for i := range m.Recipients {
			s.queued[m.Recipients[i].Address] = &m.Recipients[i]
		}
	}
	for _, recipient := range recipients.worstFirst() {
		// Of the aliases, only one whose members were already recipients has a reason.
		if (recipient.State == summary.Expanded && (recipient.Reason == "" || recipient.Replaces != "")) || recipient.Copy || recipient.Caught {
			continue
		}
		originalAddress := recipients.originalAddress(recipient)
		if s.finalRecipients[originalAddress] == nil {
			s.addresses = append(s.addresses, originalAddress)
		}
		s.finalRecipients[originalAddress] = append(s.finalRecipients[originalAddress], recipient)
	}
	return s
}

// originalAddress returns the envelope recipient from which a recipient was derived.
func (f *recipientStates) originalAddress(recipient *recipientState) string {
	for range f.all { // bounded, because aliases may form a cycle
		if f.byAddress[recipient.Replaces] == nil {
			break
		}
		recipient = f.byAddress[recipient.Replaces]
	}
	return recipient.Address
}

// replacementOf returns the address to which operators have redirected another, or that address itself.
func (s *account) replacementOf(address string) string {
	for _, recipient := range s.redirected { // a replacement follows the recipient that it replaces
		if recipient.Address == address {
			address = recipient.ReplacedBy
		}
	}
	return address
}

// fullDate formats t as "on 2 Jan 2006 at 9:31".
func (c Clock) fullDate(t api.Time) string {
	return "on " + t.In(c.Zone).Format("2 Jan 2006") + " at " + c.timeOfDay(t.Time)
}

// resentTexts describes the outcomes of a resend to a customer.
var resentTexts = map[api.ResentOutcome]string{
	api.ResentDelivered: "delivered", api.ResentQueued: "not delivered yet", api.ResentUnknown: "it may have been delivered", api.ResentFailed: "not delivered",
}

// describeAddress describes the delivery status of an address that the sender used.
func (s *account) describeAddress(originalAddress string) string {
	all := s.finalRecipients[originalAddress]
	worst := all[0] // newAccount sorts them worst first
	if i := slices.IndexFunc(all, func(other *recipientState) bool { return other.isUndelivered() && !other.Resent.MayArrive() }); i >= 0 {
		worst = all[i]
	}
	text := s.describeState(worst)
	current := s.replacementOf(originalAddress)
	// Quote only real SMTP replies: other text is an error from our network. A reply about an alias could
	// reveal its members.
	switch {
	case worst.Replied == nil: // it has not been tried
	case worst.hasServerReply() && worst.Address == current:
		text += fmt.Sprintf(". The receiving server replied %s: “%s”", s.fullDate(*worst.Replied), RevealHidden(worst.Reply))
	case worst.State == summary.Delivered:
		text += " " + s.fullDate(*worst.Replied)
	}
	if worst.Resent.MayArrive() && worst.isUndelivered() {
		text = resentTexts[worst.Resent] + " after we sent it again. The first time: " + text
	} else if worst.Resent != "" {
		text += ". We have sent it again: " + resentTexts[worst.Resent]
	}
	if worst.State != summary.Delivered && slices.ContainsFunc(all, func(other *recipientState) bool { return other.State == summary.Delivered }) {
		text = "delivered to some of the recipients behind this address; for the others: " + text
	}
	// Promise no retry for mail that is held, suspended ("order") or scheduled ("date").
	if queued := s.queued[worst.Address]; queued != nil && queued.Due != nil && queued.Due.After(s.Now) &&
		worst.State == summary.Deferred && !s.held && !waitsFor(queued, "order", "date") {
		text += ". We will try again " + s.fullDate(*queued.Due)
	}
	if current != originalAddress {
		text = "not sent to this address. We redirected it to another address, " + RevealHidden(current) + ": " + text
	}
	switch uncertain := s.uncertain[originalAddress]; {
	case uncertain == nil, worst.State == summary.InDoubt, worst.wasStoppedInFlight(): // describeState has said it
	case uncertain.MayBeDuplicate:
		text += ". It may have arrived twice (a possible duplicate), because " + uncertain.Doubt.Describe()
	default:
		text = "it may have been delivered, because " + uncertain.Doubt.Describe() + ". Apart from that: " + text
	}
	return text + "."
}

// wasStoppedInFlight reports whether an operator has removed or bounced the recipient during an attempt that may have
// succeeded.
func (f *recipientState) wasStoppedInFlight() bool {
	return f.MayBeDelivered && f.isStopped() && (f.Doubt == "" || f.Doubt == summary.Stopped)
}

// hasServerReply reports whether the last reply is one that a server has given about this recipient.
func (f *recipientState) hasServerReply() bool {
	isOurs := f.Host == "" || isLocalKind(f.Error) || f.Error == event.ErrorTLSRequired.String() || f.Remark == event.RemarkNotTried
	return replyCodePattern.MatchString(f.Reply) && !isOurs
}

// waitsFor reports whether a queued recipient, which may be nil, has one of the given kinds of wait reasons.
func waitsFor(r *api.Recipient, kinds ...string) bool {
	return r != nil && r.WaitReason != nil && slices.Contains(kinds, r.WaitReason.Kind)
}

// describeState describes one recipient's state to a customer.
func (s *account) describeState(f *recipientState) string {
	queued := s.queued[f.Address]
	switch {
	case f.State == summary.Delivered:
		return "delivered"
	case f.isRefused():
		return "not delivered, " + f.failureReason()
	case f.State == summary.Sandboxed:
		return "not delivered, the sender’s mail is confined to a sandbox for tests"
	case f.State == summary.Dropped:
		return "not delivered, our configuration drops mail for this address"
	case f.State == summary.Expanded:
		return "it stands for other recipients of this message"
	case f.Merged:
		return "we combined it with other notifications about the same message"
	case f.wasStoppedInFlight():
		return "it may have been delivered, because the delivery had already started when we canceled it"
	case !f.State.IsQueued():
		return "not delivered, we canceled the delivery"
	case f.State == summary.InDoubt:
		return "it may have been delivered, because " + f.Doubt.Describe() + ". We will send it again to be sure"
	case s.held, f.State == summary.Held:
		return "not delivered yet, we are holding it for review"
	case waitsFor(queued, "order") && queued.WaitReason.Pause:
		return "not delivered yet, we have paused the delivery"
	case waitsFor(queued, "order"):
		return "not delivered yet, we have suspended the delivery"
	case waitsFor(queued, "date") && queued.Due != nil:
		return "not delivered yet, the sender has scheduled it for delivery " + s.fullDate(*queued.Due)
	case f.State == summary.Deferred:
		return "not delivered yet, " + f.failureReason()
	}
	return "not delivered yet, delivery is in progress"
}
