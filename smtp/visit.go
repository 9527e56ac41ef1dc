package smtp

import (
	"context"
	"net/netip"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
	"quorumta/smtp/caller"
	"quorumta/smtp/rules"
)

// visit is what is known of a connection, however often its client says EHLO.
type visit struct {
	addr netip.Addr
	app  *caller.Application // nil unless it has come by the API
	// replayed: it is one of the past, for which nobody waits and of which there is no trace.
	replayed bool
	// said and vars are what rules have said of all its mail when it began, and met is how
	// they met the client: what they hold or discard is all of it.
	said []rules.Said
	vars mail.Vars
	met  policy.Decision
	// port is the client's, and filters what these keep of its connection.
	port uint16
	// server is where it has connected to.
	server  netip.AddrPort
	filters filter.Visit
	// refusedBy is the rule whose refusal the client is about to hear.
	refusedBy string
	// failure is why rules could not decide, the last time that they could not.
	failure error
	// inputs are what rules were told when it began.
	inputs policy.Inputs
	// ends are called once the client is gone.
	ends []func()
}

// over ends what lasts as long as the connection.
func (v *visit) over() {
	_ = v.filters.Close()
	for _, end := range v.ends {
		end()
	}
}

// visitKey carries the visit in a connection's context.
type visitKey struct{}

func withVisit(ctx context.Context, v *visit) context.Context {
	return context.WithValue(ctx, visitKey{}, v)
}

// visitOf is the visit of a connection, by its context.
func visitOf(ctx context.Context) *visit {
	v, _ := ctx.Value(visitKey{}).(*visit)
	if v == nil {
		v = &visit{}
	}
	return v
}
