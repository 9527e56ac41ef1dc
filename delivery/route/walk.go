package route

import (
	"context"
	"strings"

	"quorumta/policy"
	"quorumta/queue/event"
)

// maxAliasDepth limits nested expansions. It catches loops that the ancestor check misses, such as an alias that
// appends to its own name.
const maxAliasDepth = 30

// walk holds the state of routing one recipient.
type walk struct {
	*Table
	Request
	steps []Step
	// preview is nil when routing for delivery.
	preview *preview
	// lookedUp is set once DNS, a lookup or a file may have influenced the result.
	lookedUp bool
	// sandbox is the sandbox that applies, or nil. confined is set if it forbids delivery to the recipient.
	sandbox  *event.Sandbox
	confined bool
}

// Route returns the decision of the first router that does not decline the recipient. If q.Explain is set,
// Steps shows each router's verdict.
func (t *Table) Route(ctx context.Context, q Request) Decision {
	w := t.newWalk(q, nil)
	start := t.files.Now()
	d := w.route(ctx)
	if d.Kind == Fail && (t.files.ChangedSince(start) || t.changing(start)) {
		// An address that was added a moment ago must not be rejected permanently.
		d = deferDecision(d.Router, "4.3.0", "an address table is being updated, try again later: "+d.Reply.Text)
	}
	d.Steps = w.steps
	d.Target.Data = d.Handling.Data
	return d
}

// route applies the sandbox and any override, and otherwise returns the normal route.
func (w *walk) route(ctx context.Context) Decision {
	if len(w.Ancestors) > 0 {
		input := *w.Input
		input.Ancestors = nil
		w.Input = &input
		for _, a := range w.Ancestors {
			input.Ancestors = append(input.Ancestors, policy.Ancestor(a))
		}
	}
	if d := w.rewriteGenerated(); d.Kind != decline {
		w.addStep(d.Router, d.Kind, d.Reply.Text)
		return d
	}
	if w.confined {
		return w.applySandbox(w.routeNormally(ctx))
	}
	if normal := w.findOverriddenRoute(ctx); normal != nil {
		d := w.routeOverride(ctx, normal)
		w.addStep(d.Router, d.Kind, "rerouted by an operator")
		return d
	}
	return w.routeNormally(ctx)
}

// routeNormally handles items and filters, and otherwise runs the routers.
func (w *walk) routeNormally(ctx context.Context) Decision {
	switch {
	case len(w.Ancestors) > maxAliasDepth:
		return deferDecision(w.Ancestors[0].Router, "4.4.6", "aliases are nested too deeply; check router "+w.Ancestors[0].Router)
	case w.Item != "":
		if name, ok := strings.CutPrefix(w.Item, copyItemPrefix); ok {
			if i, present := w.index[name]; present {
				return w.routeOnlyWith(ctx, &w.routers[i])
			}
		}
		return w.routeItem()
	}
	if w.filter != nil && w.Input.Vars.Get(policy.FilterVar) != "" && !w.bypassesFilter(ctx) {
		if d := w.tryRouter(ctx, w.filter); d.Kind != decline && d.Kind != pass {
			return d
		}
		return deferDecision(w.filter.Name, "4.3.5", "FILTER does not specify a valid next hop")
	}
	return w.runRouters(ctx)
}

// runRouters runs the routers in order until one decides.
func (w *walk) runRouters(ctx context.Context) Decision {
	for i := w.firstRouter(); ; {
		if i == w.catchAll {
			if d := w.tryApplicationRouter(ctx); d.Kind != decline && d.Kind != pass {
				return d
			}
		}
		if i == len(w.routers) {
			break
		}
		r := &w.routers[i]
		d := w.tryRouter(ctx, r)
		switch {
		case d.Kind == pass:
			i = r.passIndex
		case d.Kind != decline:
			return d
		case r.Flow.Last && d.Router != "":
			return failDecision(r.Name, 550, "5.1.1", "no such address: router "+r.Name+" has no entry for it")
		default:
			i++
		}
	}
	d := failDecision("", 550, "5.1.2", "no route to this address")
	d.explicit = !w.lookedUp
	return d
}

// firstRouter returns the index of the router at which routing starts.
func (w *walk) firstRouter() int {
	if len(w.Ancestors) > 0 {
		if i, ok := w.index[w.Ancestors[0].Router]; ok {
			return w.routers[i].expansionIndex
		}
	}
	return 0
}

// tryRouter runs one router if its preconditions match. Otherwise it returns a decline without a router name.
func (w *walk) tryRouter(ctx context.Context, r *router) Decision { return w.tryRouterIf(ctx, r, r.If) }

// tryRouterIf is tryRouter with the given condition, which may be nil, instead of the router's own.
func (w *walk) tryRouterIf(ctx context.Context, r *router, condition *policy.Condition) Decision {
	if w.handledBy(r) {
		// This lets an alias expand to itself and others.
		w.addSkippedStep(r, "it has already handled this address")
		return Decision{Kind: decline}
	}
	input, ok := r.Affix.strip(w.Input)
	if !ok {
		w.addSkippedStep(r, "the local-part has none of the prefixes or suffixes")
		return Decision{Kind: decline}
	}
	matches, err := condition.Eval(input)
	w.lookedUp = w.lookedUp || matches || condition.UsesLookups()
	if err != nil {
		// Continuing could bypass a router that is meant to keep the mail internal.
		return deferDecision(r.Name, "4.3.5", "the condition of router "+r.Name+" failed")
	}
	if !matches {
		if w.Explain {
			w.addSkippedStep(r, "if: "+condition.String()+" is false")
		}
		return Decision{Kind: decline}
	}
	if r.onlyJournals() {
		w.addSkippedStep(r, "it only specifies a journal archive")
		return w.collectArchives(r, input, Decision{Kind: decline})
	}
	d := w.decide(ctx, r, input)
	if w.confined && d.Kind == Deliver && (r.Flow.Unseen || !w.discards(&d)) {
		w.addSkippedStep(r, "the recipient is outside the sandbox")
		if r.Flow.Unseen {
			d = Decision{Kind: decline}
		}
		return w.collectArchives(r, input, d)
	}
	if d.Kind == Deliver || d.Kind == Expand {
		d = w.collectArchives(r, input, d)
		actions, err := r.Recipient.eval(input)
		if err != nil {
			return deferDecision(r.Name, "4.3.5", "router "+r.Name+": "+err.Error())
		}
		d.Handling = actions
	}
	if r.Flow.Unseen && d.Kind == Deliver {
		d = w.unseenCopy(r)
	}
	w.addStep(r.Name, d.Kind, d.Reply.Text)
	return d
}

// copyItemPrefix is the Item prefix for the copy that an unseen router delivers while routing continues.
const copyItemPrefix = "by "

// unseenCopy expands the recipient into a copy for router r and the recipient itself, for which routing
// continues.
func (w *walk) unseenCopy(r *router) Decision {
	return Decision{
		Kind: Expand, Router: r.Name, Children: []Child{{Address: w.Input.Rcpt, Item: copyItemPrefix + r.Name}, {Address: w.Input.Rcpt, Self: true}},
	}
}

// routeOnlyWith routes with r alone, ignoring its condition.
func (w *walk) routeOnlyWith(ctx context.Context, r *router) Decision {
	input, ok := r.Affix.strip(w.Input)
	if !ok {
		return deferDecision(r.Name, "4.3.5", "router "+r.Name+" no longer matches the address because its prefixes or suffixes have changed")
	}
	d := w.decide(ctx, r, input)
	if d.Kind == Deliver {
		actions, err := r.Recipient.eval(input)
		if err != nil {
			return deferDecision(r.Name, "4.3.5", "router "+r.Name+": "+err.Error())
		}
		d.Handling = actions
	}
	if d.Kind == decline || d.Kind == pass {
		d = deferDecision(r.Name, "4.3.5", "router "+r.Name+" no longer accepts the address")
	}
	w.addStep(r.Name, d.Kind, w.Item)
	return d
}

// decide evaluates the router's host templates and runs its action.
func (w *walk) decide(ctx context.Context, r *router, input *policy.Input) Decision {
	r, d := w.evalHostTemplates(ctx, r, input)
	if r == nil {
		return d
	}
	d = w.runAction(ctx, r, input)
	d.NextHops = r.nextHops
	if w.preview != nil && d.Kind != decline && d.Kind != pass {
		w.preview.decider = r
	}
	return d
}

// runAction runs the router's action: accept, redirect, upstreams, MX or hosts.
func (w *walk) runAction(ctx context.Context, r *router, input *policy.Input) Decision {
	switch {
	case r.Accept != "":
		return Decision{Kind: Deliver, Router: r.Name, Target: localTarget(r.Accept)}
	case r.Redirect != nil:
		return w.redirect(ctx, r, input)
	case w.confined:
		return Decision{Kind: Deliver, Router: r.Name} // applySandbox replaces it, whatever the DNS has
	case w.assume != nil:
		return w.assumeHosts(r, input.Rcpt)
	case w.preview != nil && !r.HostOptions.mayPass():
		return Decision{Kind: Deliver, Router: r.Name} // no DNS result would select another router
	case len(r.upstreams) > 0:
		return w.routeByUpstreams(ctx, r)
	case r.MX:
		return w.addFallbackHosts(ctx, r, w.routeByMX(ctx, r, input.Rcpt.Domain))
	}
	return w.addFallbackHosts(ctx, r, w.routeByHosts(ctx, r))
}

// handledBy reports whether r has already expanded this same address earlier in the alias chain.
func (w *walk) handledBy(r *router) bool {
	for _, a := range w.Ancestors {
		if a.Router == r.Name && a.Address.Key() == w.Input.Rcpt.Key() {
			return true
		}
	}
	return false
}

// verdictNames maps decision kinds to the values of Step.Verdict.
var verdictNames = map[Kind]string{
	Deliver: "accepted", Fail: "failed", Defer: "deferred", Expand: "expanded", decline: "declined", pass: "passed",
}

// addStep records a router's verdict if Explain is set.
func (w *walk) addStep(router string, kind Kind, reason string) {
	if w.Explain {
		w.steps = append(w.steps, Step{Router: router, Verdict: verdictNames[kind], Reason: reason})
	}
}

// addSkippedStep records why a router was skipped if Explain is set.
func (w *walk) addSkippedStep(r *router, reason string) {
	if w.Explain {
		w.steps = append(w.steps, Step{Router: r.Name, Verdict: "skipped", Reason: reason})
	}
}
