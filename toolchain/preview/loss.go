package preview

import (
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/delivery/route"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
)

// weakerTLS is the kind of a change that lowers the TLS policy for a recipient.
const weakerTLS = "tls"

// hopSecurity is the TLS policy with which a route delivers to a next hop.
type hopSecurity struct {
	address, router, via string
	// first is the mode for the preferred upstream, and weakest the lowest mode of all upstreams.
	first, weakest route.TLSMode
	// dane and sts say whether the preferred upstream honors the policies that a domain publishes.
	dane, sts bool
}

// tlsModes lists the TLS modes, weakest first.
var tlsModes = []route.TLSMode{route.TLSOff, route.TLSTry, route.TLSRequire, route.TLSVerify}

// isWeaker reports whether mode a requires less than b.
func isWeaker(a, b route.TLSMode) bool { return slices.Index(tlsModes, a) < slices.Index(tlsModes, b) }

// securityOf returns the TLS policy of d, a decision to deliver to hosts, which r describes.
func securityOf(d *route.Decision, r *api.RecipientRoute) hopSecurity {
	targets := []route.Target{d.Target}
	if d.Upstreams != nil {
		targets = d.Upstreams.Targets
	}
	first := &targets[0]
	s := hopSecurity{address: r.Address, router: r.Router, via: r.Via, first: first.TLS, weakest: first.TLS, sts: first.TLSRequirements.STS}
	s.dane = first.TLSRequirements.DANE == tlspolicy.DANEOn || first.TLSRequirements.DANE == tlspolicy.DANERequire
	for i := range targets {
		if isWeaker(targets[i].TLS, s.weakest) {
			s.weakest = targets[i].TLS
		}
	}
	return s
}

// tlsChanges returns the ways in which the second outcome delivers to the same addresses with weaker TLS.
func (m *recordedMail) tlsChanges(before, after *recipientOutcome) (list []change) {
	if before.Action != string(policy.Accept) || after.Action != string(policy.Accept) || slices.Equal(before.security, after.security) {
		return nil
	}
	earlier := map[string][]hopSecurity{}
	for _, b := range before.security {
		earlier[b.address] = append(earlier[b.address], b)
	}
	for _, a := range after.security {
		routes := earlier[a.address]
		if len(routes) == 0 || slices.ContainsFunc(routes, func(b hopSecurity) bool { return m.describeWeakening(b, a) == "" }) {
			continue
		}
		c := change{weakerTLS, "would be sent with weaker TLS (" + m.describeWeakening(routes[0], a) + ")", "router " + routes[0].router, "router " + a.router}
		if !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	return list
}

// describeWeakening describes how after protects m less than before does, or returns "". A published policy counts only if the
// history shows that it has authenticated the host.
func (m *recordedMail) describeWeakening(before, after hopSecurity) string {
	switch {
	case isWeaker(after.first, before.first):
		return string(after.first) + " instead of " + string(before.first)
	case isWeaker(after.weakest, before.weakest):
		return string(after.weakest) + " instead of " + string(before.weakest)
	case after.via != before.via || after.first == route.TLSVerify:
		return ""
	case before.dane && !after.dane && m.wasVerifiedBy("dane"):
		return "without DANE"
	case before.sts && !after.sts && m.wasVerifiedBy("verified"):
		return "without MTA-STS"
	}
	return ""
}

// wasVerifiedBy reports whether a delivery of m has recorded this result of tlspolicy.Rule.Verification.
func (m *recordedMail) wasVerifiedBy(verification string) bool {
	if m.history == nil {
		return false
	}
	for _, r := range m.history.Records {
		if d, ok := r.Event.(*event.Delivered); ok && slices.Contains(strings.Fields(d.Attempt.TLS), verification) {
			return true
		}
	}
	return false
}

// losesMail reports whether the change c makes mail that was delivered miss a recipient, reach another one or travel
// with weaker TLS, although the client is told that it has been accepted. It also does if mail would leave a sandbox.
func (m *recordedMail) losesMail(c change, before, after *recipientOutcome) bool {
	if m.history != nil && leavesSandbox(c, before, after) {
		return true
	}
	if before.Action != string(policy.Accept) || before.deliveries == 0 || !m.wasDelivered(before) {
		return false
	}
	if len(before.sandboxMailboxes) > 0 && len(after.sandboxMailboxes) > 0 { // a sandbox may change its mailbox
		before = before.withoutSandboxMailboxes()
		after = after.withoutSandboxMailboxes()
	}
	switch c.kind {
	case "verdict":
		return after.Action == string(policy.Discard)
	case weakerTLS:
		return true
	case "recipients", "route":
		return missesRecipient(before, after) || (c.kind == "recipients" && gainsRecipient(before, after))
	case "header":
		return countReplies(after, "4") == 0 && !slices.Equal(outboundRecipients(before), outboundRecipients(after))
	}
	return false
}

// leavesSandbox reports whether the change c delivers mail to an address for which a sandbox has dropped it.
func leavesSandbox(c change, before, after *recipientOutcome) bool {
	if len(before.confined) == 0 || (c.kind != "route" && c.kind != "recipients") {
		return false
	}
	reached := after.reachedSet()
	return slices.ContainsFunc(before.confined, func(address string) bool { return reached[strings.ToLower(address)] })
}

// withoutSandboxMailboxes returns a copy of f that does not reach the addresses to which a sandbox redirects the mail.
func (f *recipientOutcome) withoutSandboxMailboxes() *recipientOutcome {
	rest := *f
	rest.reached = slices.DeleteFunc(slices.Clone(f.reached), func(address string) bool { return slices.Contains(f.sandboxMailboxes, address) })
	return &rest
}

// reachedSet returns the addresses that f delivers to, in lowercase.
func (f *recipientOutcome) reachedSet() map[string]bool {
	reached := map[string]bool{}
	for _, address := range f.reached {
		reached[strings.ToLower(address)] = true
	}
	return reached
}

// wasDelivered reports whether the history shows a delivery for the recipient with the outcome f.
func (m *recordedMail) wasDelivered(f *recipientOutcome) bool {
	if len(m.deliveries) == 0 {
		return false
	}
	// outcomes[0] has one entry for each recipient under the current configuration.
	if len(m.outcomes[0]) == 1 || m.diverged { // an earlier configuration may have delivered to other addresses
		return true
	}
	if m.deliveredTo == nil {
		m.deliveredTo = map[string]bool{}
		for _, d := range m.deliveries {
			m.deliveredTo[d.to.String()] = true
		}
	}
	return m.deliveredTo[f.address] || slices.ContainsFunc(f.To, func(r api.RecipientRoute) bool { return m.deliveredTo[r.Address] })
}

// missesRecipient reports whether an address that before delivers to would never get the mail. A deferred route may
// still lead to it.
func missesRecipient(before, after *recipientOutcome) bool {
	mayArrive := countReplies(after, "4") > countReplies(before, "4")
	if mayArrive && after.discards <= before.discards && countReplies(after, "5") <= countReplies(before, "5") {
		return false
	}
	reached := after.reachedSet()
	return slices.ContainsFunc(before.reached, func(address string) bool { return !reached[strings.ToLower(address)] })
}

// gainsRecipient reports whether after delivers to an address that before does not know.
func gainsRecipient(before, after *recipientOutcome) bool {
	known := map[string]bool{}
	for i := range before.To {
		known[strings.ToLower(before.To[i].Address)] = true
	}
	return slices.ContainsFunc(after.reached, func(address string) bool { return !known[strings.ToLower(address)] })
}
