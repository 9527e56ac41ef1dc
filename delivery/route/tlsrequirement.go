package route

import (
	"context"

	"quorumta/mail"
	"quorumta/security/tlspolicy"
)

// LookupTLSPolicy looks up the TLS policy for sending e to the target and stores it in Policy. It extends Key so that
// mail with different policies does not share connections. It may block for a minute.
func (t *Target) LookupTLSPolicy(ctx context.Context, c *tlspolicy.Checker, e *mail.Envelope) {
	if len(t.Hosts) == 0 {
		return
	}
	required := t.TLSRequirements
	switch {
	case e.RequireTLS && !e.From.IsNull(): // REQUIRETLS must not cause a DSN to be lost (RFC 8689, section 5)
		required.Sender = tlspolicy.RequireTLS
	case e.TLSOptional:
		required.Sender = tlspolicy.TLSOptional
	}
	for i := range t.replaced {
		if mode := t.replaced[i].publishedTLS(ctx, c, required.Sender); mode.exceeds(t.TLS) {
			t.TLS = mode
			t.Key += " " + string(mode)
		}
	}
	required.Mode = tlspolicy.Mode(t.TLS)
	t.Policy = c.Policy(ctx, required)
	names := make([]string, len(t.Hosts))
	for i, h := range t.Hosts {
		names[i] = h.Name
	}
	t.Key += t.Policy.KeySuffix(names)
}

// publishedTLS returns the mode that comes closest to what DANE and MTA-STS require of the target's hosts.
func (t *Target) publishedTLS(ctx context.Context, c *tlspolicy.Checker, sender tlspolicy.Sender) TLSMode {
	mode := TLSTry
	if c == nil || sender != tlspolicy.NoRequirement { // the sender's wish takes precedence
		return mode
	}
	uncounted := *c
	uncounted.RecordSession = nil // no session takes place that a TLS report could describe
	demand := t.TLSRequirements
	demand.Mode = tlspolicy.Try
	published := uncounted.Policy(ctx, demand)
	for _, h := range t.Hosts {
		rule, rejection := h.Policy(published).RuleFor(ctx, h.Name, h.Port)
		if rejection != nil || rule.RequiresAuth() {
			return TLSVerify
		}
		if rule.RequiresTLS() {
			mode = TLSRequire
		}
	}
	return mode
}
