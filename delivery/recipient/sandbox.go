package recipient

import (
	"slices"
	"strconv"
	"strings"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// SandboxField is the header field that lists the recipients whose mail a sandbox has redirected.
	SandboxField = "X-Sandbox-Original-To"
	// maxSandboxFieldBytes limits the addresses in that field. Providers refuse a header of more than 32 KB in all.
	maxSandboxFieldBytes = 4 << 10
)

// SandboxOf returns the sandbox that applies to m under the routers t, or nil. t may be nil.
func SandboxOf(t *route.Table, m *state.Message) *event.Sandbox {
	if t == nil || !t.HasSandboxes() {
		return storedSandbox(m)
	}
	return t.SandboxOf(&route.Request{Input: PolicyVariables(m, 0), Sandbox: storedSandbox(m)})
}

// IsConfined reports whether m may reach only certain recipients, because of a sandbox or of its application's
// recipient_domains. t may be nil.
func IsConfined(t *route.Table, m *state.Message) bool {
	return SandboxOf(t, m) != nil || (t != nil && t.RestrictsRecipients(m.Accepted.Owner()))
}

// storedSandbox returns the sandbox with which m was accepted, or nil.
func storedSandbox(m *state.Message) *event.Sandbox {
	if m.Accepted.Sandbox.IsZero() {
		return nil
	}
	return &m.Accepted.Sandbox
}

// isSandboxMailbox reports whether a recipient receives the mail that a sandbox redirects.
func isSandboxMailbox(t *route.Table, q *route.Request) bool {
	s := t.SandboxOf(q)
	return s != nil && (s.IsMailbox(q.Input.Rcpt) || q.LeadsBackTo(s))
}

// sandboxHandling returns the header changes for the mailbox of the message's sandbox. They are
// computed for each attempt, because the mailbox gets one copy, however many expansions lead to it.
func sandboxHandling(m *state.Message) *mail.Handling {
	var list strings.Builder
	unlisted := 0
	for i := range m.Recipients {
		r := &m.Recipients[i]
		switch {
		case r.Expansion == nil || r.Expansion.Router != event.SandboxStep || r.Copy: // not redirected
		case list.Len() > maxSandboxFieldBytes:
			unlisted++
		default:
			list.WriteString(", " + r.Address.ToASCII().String())
		}
	}
	if list.Len() == 0 {
		return &mail.Handling{}
	}
	if unlisted > 0 {
		list.WriteString(" (and " + strconv.Itoa(unlisted) + " more)")
	}
	return &mail.Handling{Remove: []string{SandboxField}, Add: []string{SandboxField + ":" + list.String()[1:]}}
}

// PostponeSandboxMailbox removes the mailbox of a sandbox from the groups after other recipients have been expanded, so
// that its header lists them all. The caller must route the message again.
func (r *RoutingResult) PostponeSandboxMailbox() {
	r.Groups = slices.DeleteFunc(r.Groups, func(g Group) bool { return g.isSandboxMailbox })
}

// ConfineRewrite returns the recipient that the next hop is given if a transport rewrites routed. A rewrite never leads out of
// the sandbox, which may be nil.
func ConfineRewrite(sandbox *event.Sandbox, routed, rewritten mail.Recipient) mail.Recipient {
	if sandbox != nil && !sandbox.Allows(rewritten.Address) {
		return routed
	}
	return rewritten
}
