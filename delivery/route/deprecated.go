package route

import (
	"context"
	"net/netip"

	"quorumta/internal/policy"
	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
)

// Carrier is the former name of TransportInfo.
//
// Deprecated: Use [TransportInfo].
type Carrier = TransportInfo

// Find is the former name of HostOptions.
//
// Deprecated: Use [HostOptions].
type Find = HostOptions

// Say is the former name of RecipientSettings.
//
// Deprecated: Use [RecipientSettings].
type Say = RecipientSettings

// WayOut is the former name of Upstream.
//
// Deprecated: Use [Upstream].
type WayOut = Upstream

// Ends is the former name of EachFinalDecision.
//
// Deprecated: Use [Table.EachFinalDecision].
func (t *Table) Ends(ctx context.Context, facts *policy.Facts, f func(Request, Decision)) error {
	return t.EachFinalDecision(ctx, facts, f)
}

// Seen is the former name of VariablesFor.
//
// Deprecated: Use [Table.VariablesFor].
func (t *Table) Seen(router string, f *policy.Facts) *policy.Facts {
	return t.VariablesFor(router, f)
}

// Secure is the former name of LookupTLSPolicy.
//
// Deprecated: Use [Target.LookupTLSPolicy].
func (t *Target) Secure(ctx context.Context, c *tlspolicy.Checker, e *mail.Envelope) {
	t.LookupTLSPolicy(ctx, c, e)
}

// WaysOut is the former name of Upstreams.
//
// Deprecated: Use [Upstreams].
type WaysOut = Upstreams

// Texts is the former name of HostTemplates.
//
// Deprecated: Use [HostTemplates].
type Texts = HostTemplates

// At is the former name of HostAddrPort.
//
// Deprecated: Use [HostAddrPort].
func At(h Host) netip.AddrPort { return HostAddrPort(h) }
