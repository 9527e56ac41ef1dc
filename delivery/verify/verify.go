package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// maxAliasDepth limits how many nested aliases are followed. An address beyond it counts as valid.
const maxAliasDepth = 30

// RoutingRejection returns the reply with which the routers reject facts.Rcpt, or "" if they accept it. An address
// counts as valid if routing depends on the message content, if a sandbox replaces it, or if it is an alias with several targets. An
// error is a temporary failure.
func RoutingRejection(ctx context.Context, table *route.Table, input *policy.Input) (string, error) {
	d, _, err := resolveRecipient(ctx, table, input)
	if err != nil || d.Kind != route.Fail {
		return "", err
	}
	return d.Reply.String(), nil
}

// resolveRecipient routes input.Rcpt, following single-target aliases until an address fails or is deliverable. It
// returns that decision and that address's variables. The decision is zero if the result cannot be determined this way.
func resolveRecipient(ctx context.Context, table *route.Table, input *policy.Input) (route.Decision, *policy.Input, error) {
	if table == nil {
		return route.Decision{}, nil, errors.New("cannot verify the address because the routers have not been loaded yet")
	}
	usedContent := false // whether a router used the content, which is not available yet
	current := *input
	if current.Vars.Get(policy.FilterVar) != "" { // a content filter accepts everyone, so skip to the routers after it
		current.Vars = current.Vars.With(policy.FilterVar, "")
	}
	current.HeaderField = nil
	current.Header = func() (map[string]string, error) {
		usedContent = true
		return map[string]string{}, nil
	}
	current.Author = func() mail.Address {
		usedContent = true
		return mail.Address{}
	}
	q := route.Request{Input: &current}
	for range maxAliasDepth {
		d := table.Route(ctx, q)
		if usedContent || d.Router == event.SandboxStep {
			break
		}
		if d.Kind == route.Defer {
			return route.Decision{}, nil, fmt.Errorf("the routing of <%s> was deferred: %s", current.Rcpt, d.Reply)
		}
		if d.Kind != route.Expand {
			return d, &current, nil
		}
		next := singleTarget(d.Children)
		if next == nil {
			break
		}
		q.Ancestors = append([]route.Ancestor{{Address: current.Rcpt, Router: d.Router}}, q.Ancestors...)
		if next.Self {
			continue
		}
		current.Rcpt = next.Address
		if slices.ContainsFunc(q.Ancestors, func(a route.Ancestor) bool { return a.Address.Key() == current.Rcpt.Key() }) {
			break // an alias loop is not the client's fault
		}
	}
	return route.Decision{}, &current, nil
}

// singleTarget returns the recipient itself if the expansion keeps it, or else the only target address. It
// returns nil for several targets, none, a command or a file.
func singleTarget(children []route.Child) *route.Child {
	for i := range children {
		if children[i].Self {
			return &children[i]
		}
	}
	if len(children) != 1 || children[0].Item != "" {
		return nil
	}
	return &children[0]
}
