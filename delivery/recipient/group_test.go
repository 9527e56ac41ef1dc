package recipient

import (
	"context"
	"testing"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/state"
)

// If a lookup fails while the reroute of a next hop is matched, the mail must not go to that hop.
func TestMailWaitsIfItsOverrideIsUnknown(t *testing.T) {
	routers := []route.Router{{Name: "smarthost", Hosts: [][]string{{"192.0.2.25"}}}} // an address needs no resolver
	table, err := route.New(route.Options{Hostname: "us.example", Resolver: struct{ route.Resolver }{}, Routers: routers})
	if err != nil {
		t.Fatal(err)
	}
	m := &state.Message{Recipients: []state.Recipient{{Phase: state.Pending}}}
	m.Recipients[0].Address = mail.Address{Local: "ann", Domain: "a.example"}
	for _, known := range []bool{true, false} {
		rules := RoutingRules{
			Router:        table,
			OverrideHosts: func(*state.Message, uint32) ([]string, bool) { return nil, known },
			WithEgress: func(_ context.Context, target route.Target, _ *policy.Input, _ mail.MessageID) (route.Target, error) {
				return target, nil
			},
		}
		result := rules.RouteAndGroup(t.Context(), nil, m, []uint32{0})
		deferred := len(result.Unrouted) == 1 && result.Unrouted[0].List[0].Decision.Kind == route.Defer
		if (len(result.Groups) == 1) != known || deferred == known {
			t.Errorf("known = %t: the result is %+v", known, result)
		}
	}
}
