package smtp

import (
	"context"
	"net"
	"net/netip"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/security/credential"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// connState is the state of a connection that outlasts each EHLO.
type connState struct {
	addr netip.Addr
	app  *APIClient // nil unless the message came through the API
	// account is the local account of a client on a Unix socket, or "".
	account string
	// conn is the connection itself. It is nil in a replay.
	conn *wire.Conn
	// credential is that of the API client, or of the latest AUTH command, which may have failed. It is zero if there is none.
	credential credential.Ref
	// replayed marks a replay, which has no timeouts or spans.
	replayed bool
	// effects, vars and connectDecision are the results of the connect stage. A hold or discard there applies
	// to all mail of the connection.
	effects         []rules.EvaluatedEffects
	vars            mail.Vars
	connectDecision policy.Decision
	// transport is the connection below TLS and the PROXY protocol.
	transport net.Conn
	// greetingWait is the wait before the greeting until the first transaction's trace has it, or nil.
	greetingWait *outageWait
	// port is the client's TCP port.
	port uint16
	// server is the local address of the connection.
	server  netip.AddrPort
	filters filter.Session
	// rejectedBy is the rule behind the rejection that is about to be sent, and rejectedApplication the application name
	// that its stage assigned.
	rejectedBy, rejectedApplication string
	// rejectedByLimit is set if that rule is a rate limit.
	rejectedByLimit bool
	// certificateIgnored is set once an invalid client certificate has been logged.
	certificateIgnored bool
	// optionalNameFailed is set once a reverse DNS lookup for filters has failed.
	optionalNameFailed bool
	// failure is the most recent error of a stage.
	failure error
	// inputs holds the inputs of the connect stage.
	inputs policy.RecordedInput
	// lookups holds the lookups of the connect stage, or is nil.
	lookups        *policy.QueryCache
	classification classification
	// confirmedOwn is set once confirmOwn has found the client to be ours.
	confirmedOwn bool
	// onClose holds the functions to call when the connection closes.
	onClose []func()
}

// close closes the filters' connections and calls the onClose functions.
func (c *connState) close() {
	_ = c.filters.Close()
	for _, end := range c.onClose {
		end()
	}
}

// connStateKey is the context key of the connState.
type connStateKey struct{}

// withConnState returns a context that carries v.
func withConnState(ctx context.Context, v *connState) context.Context {
	return context.WithValue(ctx, connStateKey{}, v)
}

// connStateFrom returns the connState in ctx, or an empty one.
func connStateFrom(ctx context.Context) *connState {
	v, _ := ctx.Value(connStateKey{}).(*connState)
	if v == nil {
		v = &connState{}
	}
	return v
}
