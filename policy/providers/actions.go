package providers

// Meaning is the classification of a reply.
type Meaning string

// The meanings that code refers to. Meanings lists all.
const (
	TooFast            Meaning = "too_fast"
	Quota              Meaning = "quota"
	TooManyConnections Meaning = "too_many_connections"
	TooManyMessages    Meaning = "too_many_messages"
	TooManyRecipients  Meaning = "too_many_recipients"
	Later              Meaning = "later"
	Trouble            Meaning = "trouble"
	Reputation         Meaning = "reputation"
	Listed             Meaning = "listed"
	Policy             Meaning = "policy"
	MailboxBusy        Meaning = "mailbox_busy"
	MailboxFull        Meaning = "mailbox_full"
	NoSuchAddress      Meaning = "no_such_address"
)

// Action is the response to a classified reply.
type Action string

// The actions. Actions describes them.
const (
	Retry            Action = "retry"
	Wait             Action = "wait"
	NewConnection    Action = "new_connection"
	FewerConnections Action = "fewer_connections"
	FewerOrNextHost  Action = "fewer_or_next_host"
	Slow             Action = "slow"
	Pause            Action = "pause"
	OtherAddress     Action = "other_address"
	GiveUp           Action = "give_up"
	Suppress         Action = "suppress"
)

// ReducesRate reports whether the action reduces the sending rate to the destination.
func (a Action) ReducesRate() bool { return a == Slow || a == Pause }

// SkipsOtherHosts reports whether the destination's other hosts are skipped, because they would give the same
// reply.
func (a Action) SkipsOtherHosts() bool { return a.ReducesRate() || a == FewerConnections || a == Wait }

// Meanings lists all meanings with their default scopes and actions.
var Meanings = []struct {
	Name   Meaning
	Scope  Scope
	Action Action
	Text   string
}{
	{TooFast, ScopeAccount, Slow, "the sending rate is too high"},
	{Quota, ScopeAccount, Slow, "a sending quota is used up; applies only to hosts that a router names"},
	{TooManyConnections, ScopeConnection, FewerConnections, "too many connections are open"},
	{TooManyMessages, ScopeConnection, NewConnection, "the session is too long or has too many messages"},
	{TooManyRecipients, ScopeMessage, Retry, "the message has too many recipients, and is split"},
	{"busy", ScopeConnection, FewerOrNextHost, "the host is overloaded"},
	{"greylisted", ScopeMessage, Retry, "the host is greylisting the message"},
	{Later, ScopeMessage, Wait, "the host deferred the message without giving a reason"},
	{Trouble, ScopeMessage, Retry, "the host has an internal error"},
	{Reputation, ScopeIP, Slow, "the source IP address or the sender's domain has a poor reputation"},
	{Listed, ScopeIP, OtherAddress, "the source IP address or a domain is on a blocklist"},
	{Policy, ScopeMessage, Retry, "the message violates a policy on authentication, DNS, TLS, content or size, or a recipient's own rule"},
	{MailboxBusy, ScopeRecipient, Retry, "the recipient is receiving too much mail"},
	{MailboxFull, ScopeRecipient, Retry, "the recipient's mailbox is full"},
	{NoSuchAddress, ScopeRecipient, Suppress, "the recipient does not exist or is disabled"},
}

// Actions lists all actions with their descriptions.
var Actions = []struct {
	Name Action
	Text string
}{
	{Retry, "try the next host, then follow the retry rules"},
	{Wait, "follow the retry rules without trying another host"},
	{NewConnection, "resend immediately on a new connection"},
	{FewerConnections, "reduce the site's connections and resend on a remaining one; halve a provider's limits"},
	{FewerOrNextHost, "reduce the site's connections; if only one is left, try the next host and then back off"},
	{Slow, "back off on this node for up to 5 min at a time, until the site accepts a message; halve a provider's limits"},
	{Pause, "like `slow`, and pause delivery to the site on all nodes for 10 min"},
	{OtherAddress, "like `retry`, and use the pool's other source addresses for this site for an hour"},
	{GiveUp, "bounce the recipient; after a 4xx reply, like `retry`"},
	{Suppress, "like `give_up`, and suppress the recipient if `api.suppress` is set"},
}

// forReplyClass adjusts the action to a permanent or temporary reply. The action never decides whether the
// recipient fails.
func (a Action) forReplyClass(permanent bool) Action {
	switch {
	case !permanent && (a == GiveUp || a == Suppress):
		return Retry
	case permanent && a != Suppress && a != OtherAddress && !a.ReducesRate():
		return GiveUp
	}
	return a
}

// defaultScope returns the default scope for m, or "" if m is unknown.
func defaultScope(m Meaning) Scope {
	for _, x := range Meanings {
		if x.Name == m {
			return x.Scope
		}
	}
	return ""
}

// defaultAction returns the default action for m, or "" if m is unknown. In a narrow scope, it is one that leaves
// other mail alone.
func defaultAction(m Meaning, s Scope) Action {
	for _, x := range Meanings {
		if x.Name != m {
			continue
		}
		switch {
		case !s.IsNarrow() || x.Scope.IsNarrow():
			return x.Action
		case x.Action.SkipsOtherHosts():
			return Wait
		default:
			return Retry
		}
	}
	return ""
}

// Text describes the meaning.
func (m Meaning) Text() string {
	for _, x := range Meanings {
		if x.Name == m {
			return x.Text
		}
	}
	return ""
}

// Text describes the action.
func (a Action) Text() string {
	for _, x := range Actions {
		if x.Name == a {
			return x.Text
		}
	}
	return ""
}
