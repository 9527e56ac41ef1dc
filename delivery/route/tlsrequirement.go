package route

import (
	"context"

	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
)

// LookupTLSPolicy looks up the TLS policy for sending e to the target and stores it in Policy. It extends Key so that
// mail with different policies does not share connections. It may block for a minute.
func (t *Target) LookupTLSPolicy(ctx context.Context, c *tlspolicy.Checker, e *mail.Envelope) {
	if len(t.Hosts) == 0 {
		return
	}
	required := t.Demand
	required.Mode = tlspolicy.Mode(t.TLS)
	switch {
	case e.RequireTLS && !e.From.IsNull(): // REQUIRETLS must not cause a DSN to be lost (RFC 8689, section 5)
		required.Sender = tlspolicy.RequireTLS
	case e.TLSOptional:
		required.Sender = tlspolicy.TLSOptional
	}
	t.Policy = c.Policy(ctx, required)
	names := make([]string, len(t.Hosts))
	for i, h := range t.Hosts {
		names[i] = h.Name
	}
	t.Key += t.Policy.Class(names)
}
