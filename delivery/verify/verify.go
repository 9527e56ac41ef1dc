package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/delivery/route"
	"quorumta/internal/policy"
	"quorumta/mail"
)

// mostSteps is how many aliases of aliases are followed. Who is behind more is known.
const mostSteps = 30

// Refusal is the reply with which the routers refuse the recipient of the facts; "" where they
// know it. What they can only say when they see the message counts as known, and so does an
// alias for several: some of them may be there. An error means that nobody can tell now.
func Refusal(ctx context.Context, table *route.Table, facts *policy.Facts) (string, error) {
	d, _, err := follow(ctx, table, facts)
	if err != nil || d.Kind != route.Fail {
		return "", err
	}
	return d.Reply.String(), nil
}

// follow asks the routers about the recipient of the facts, and those in its place, until one
// fails or is delivered: then the facts are that one's. The decision is the zero one where there
// is more to know than that.
func follow(ctx context.Context, table *route.Table, facts *policy.Facts) (route.Decision, *policy.Facts, error) {
	if table == nil {
		return route.Decision{}, nil, errors.New("the routers have not been loaded yet")
	}
	asked := false // the message, which is not here
	f := *facts
	if f.Vars.Get(policy.FilterVar) != "" { // a filter takes everybody: the routers behind it know who is there
		f.Vars = f.Vars.With(policy.FilterVar, "")
	}
	f.Field = nil
	f.Header = func() (map[string]string, error) {
		asked = true
		return map[string]string{}, nil
	}
	f.Author = func() mail.Address {
		asked = true
		return mail.Address{}
	}
	q := route.Request{Facts: &f}
	for range mostSteps {
		d := table.Route(ctx, q)
		if asked {
			break
		}
		switch d.Kind {
		case route.Defer:
			return route.Decision{}, nil, fmt.Errorf("<%s>: %s", f.Rcpt, d.Reply)
		case route.Expand:
		default:
			return d, &f, nil
		}
		next := alone(d.Into)
		if next == nil {
			break
		}
		q.Ancestors = append([]route.Ancestor{{Address: f.Rcpt, Router: d.Router}}, q.Ancestors...)
		if next.Self {
			continue
		}
		f.Rcpt = next.Address
		if slices.ContainsFunc(q.Ancestors, func(a route.Ancestor) bool { return a.Address.Key() == f.Rcpt.Key() }) {
			break // aliases that lead to each other are no fault of the client's
		}
	}
	return route.Decision{}, &f, nil
}

// alone is who comes in a recipient's place where that is one address; nil for several, for none,
// and for commands and files. Copies for others do not count beside the recipient itself.
func alone(into []route.Child) *route.Child {
	for i := range into {
		if into[i].Self {
			return &into[i]
		}
	}
	if len(into) != 1 || into[0].Item != "" {
		return nil
	}
	return &into[0]
}
