package route

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// Applications holds the routing settings of the declared applications. The zero value has none.
type Applications struct {
	// Routers maps an application's name to the router that replaces the catch-all router for its mail.
	Routers map[string]string
	// Sandbox, if set, returns the sandbox that the configuration gives a message, or nil. It is called concurrently.
	Sandbox func(*policy.Input) *event.Sandbox
	// Restricted holds the names of those that may send only to certain domains. Routing does not depend on it.
	Restricted map[string]bool
	// Digest changes with the routers and sandboxes, and is "" if there are none.
	Digest string
}

// RestrictsRecipients reports whether an application may send only to certain domains.
func (t *Table) RestrictsRecipients(a mail.Application) bool {
	return a.Kind == mail.KindNamed && t.applications.Restricted[a.Name]
}

// linkApplications finds the catch-all router, and verifies that the routers of the applications exist.
func (t *Table) linkApplications() error {
	t.catchAll = slices.IndexFunc(t.routers, func(r router) bool { return r.isCatchAll() })
	if t.catchAll < 0 {
		t.catchAll = len(t.routers)
	}
	for application, name := range t.applications.Routers {
		if _, ok := t.index[name]; !ok {
			return fmt.Errorf("application %s: unknown router %q", application, name)
		}
	}
	return nil
}

// isCatchAll reports whether the router is meant for every recipient that reaches it. A router that looks recipients up
// in a table is not, because it leaves the others to later routers.
func (r *router) isCatchAll() bool {
	condition := strings.TrimSpace(r.If.String())
	needsAffix := (len(r.Affix.Prefixes) > 0 && !r.Affix.PrefixOptional) || (len(r.Affix.Suffixes) > 0 && !r.Affix.SuffixOptional)
	switch {
	case condition != "" && condition != "true":
		return false
	case needsAffix, r.Flow.Unseen, r.onlyJournals(), r.HostOptions.Secondary:
		return false
	case r.Redirect != nil:
		data := strings.TrimLeft(r.Redirect.Data.String(), `"' `)
		isFinal := func(item string) bool { return strings.HasPrefix(data, item) }
		return !r.Redirect.Unseen && slices.ContainsFunc([]string{":fail:", ":defer:", ":blackhole:"}, isFinal)
	}
	isConstant := func(host string) bool { return r.HostOptions.Templates.Hosts[host] == nil }
	return len(r.Hosts) == 0 || r.Flow.Last || slices.ContainsFunc(slices.Concat(r.Hosts...), isConstant)
}

// tryApplicationRouter runs the router of the message's application, in the place of the catch-all router. It declines
// if there is none, or if that router does not take the recipient.
//
// A DSN belongs to the application too, but is not sent by it, and keeps the route on which it reaches the sender.
func (w *walk) tryApplicationRouter(ctx context.Context) Decision {
	owner := w.Input.Application
	name, named := w.applications.Routers[owner.Name]
	if !named || owner.Kind != mail.KindNamed || w.Input.IsDSN || w.index[name] == w.catchAll {
		return Decision{Kind: decline}
	}
	i := w.index[name]
	r := &w.routers[i]
	if w.Explain {
		w.steps = append(w.steps, Step{Router: applicationStep, Verdict: verdictNames[pass], Reason: "application " + owner.Name + " uses router " + name})
	}
	if i < w.catchAll { // the condition selects the mail that the router takes in its own place
		return w.tryRouterIf(ctx, r, nil)
	}
	return w.tryRouter(ctx, r)
}

// applicationStep takes the place of a router's name in the step that selects an application's router.
const applicationStep = "(application)"
