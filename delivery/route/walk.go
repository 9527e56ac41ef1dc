package route

import (
	"context"
	"strings"

	"quorumta/internal/policy"
)

// maxDepth is how many expansions one may come from: more is a loop that the
// rule on ancestors does not see, as a list that adds something to itself.
const maxDepth = 30

// walk is one recipient on its way through the table.
type walk struct {
	*Table
	Request
	steps []Step
	// preview is nil where the mail is routed to be delivered.
	preview *preview
}

// Route decides for a recipient. The first router decides that does not decline:
// what is said of it in a Request that asks to Explain says why others did.
func (t *Table) Route(ctx context.Context, q Request) Decision {
	w := walk{Table: t, Request: q}
	began := t.files.Now()
	d := w.route(ctx)
	if d.Kind == Fail && (t.files.Changing(began) || t.changing(began)) {
		// Whoever was added a moment ago must not be unknown for good.
		d = deferred(d.Router, "4.3.0", "an address table is being updated, try again later: "+d.Reply.Text)
	}
	d.Steps = w.steps
	d.Target.Data = d.Handling.Data
	return d
}

func (w *walk) route(ctx context.Context) Decision {
	switch {
	case len(w.Hosts) > 0:
		d := w.rerouted(ctx, w.Hosts)
		w.note(d.Router, d.Kind, "rerouted by an operator")
		return d
	case len(w.Ancestors) > maxDepth:
		return deferred(w.Ancestors[0].Router, "4.4.6", "aliases are nested too deeply; check router "+w.Ancestors[0].Router)
	case w.Item != "":
		if name, ok := strings.CutPrefix(w.Item, byRouter); ok {
			if i, there := w.index[name]; there {
				return w.only(ctx, &w.routers[i])
			}
		}
		return w.item()
	}
	if w.filter != nil && w.Facts.Vars.Get(policy.FilterVar) != "" {
		if d := w.try(ctx, w.filter); d.Kind != decline && d.Kind != pass {
			return d
		}
		return deferred(w.filter.Name, "4.3.5", "FILTER does not specify a valid next hop")
	}
	for i := w.first(); i < len(w.routers); {
		r := &w.routers[i]
		d := w.try(ctx, r)
		switch {
		case d.Kind == pass:
			i = r.next
		case d.Kind != decline:
			return d
		case r.Flow.Last && d.Router != "":
			return failed(r.Name, 550, "5.1.1", "no such address: router "+r.Name+" has no entry for it")
		default:
			i++
		}
	}
	return failed("", 550, "5.1.2", "no route to this address")
}

// first is the router that is asked first.
func (w *walk) first() int {
	if len(w.Ancestors) > 0 {
		if i, ok := w.index[w.Ancestors[0].Router]; ok {
			return w.routers[i].first
		}
	}
	return 0
}

// try asks a router. One that is not to be asked declines without its name.
func (w *walk) try(ctx context.Context, r *router) Decision {
	if w.handledBy(r) {
		// So an address may stand for itself and others.
		w.skipped(r, "it has already handled this address")
		return Decision{Kind: decline}
	}
	facts, ok := r.Affix.strip(w.Facts)
	if !ok {
		w.skipped(r, "the local-part has none of the prefixes or suffixes")
		return Decision{Kind: decline}
	}
	takes, err := r.If.Eval(facts)
	if err != nil {
		// Going on would send mail past a router that may be meant to
		// keep it inside.
		return deferred(r.Name, "4.3.5", "the condition of router "+r.Name+" failed")
	}
	if !takes {
		if w.Explain {
			w.skipped(r, "if: "+r.If.String()+" is false")
		}
		return Decision{Kind: decline}
	}
	if r.onlyJournals() {
		w.skipped(r, "it only specifies a journal archive")
		return w.journal(r, facts, Decision{Kind: decline})
	}
	d := w.decide(ctx, r, facts)
	if d.Kind == Deliver || d.Kind == Expand {
		d = w.journal(r, facts, d)
		said, err := r.Say.eval(facts)
		if err != nil {
			return deferred(r.Name, "4.3.5", "router "+r.Name+": "+err.Error())
		}
		d.Handling = said
	}
	if r.Flow.Unseen && d.Kind == Deliver {
		d = w.beside(r)
	}
	w.note(r.Name, d.Kind, d.Reply.Text)
	return d
}

// byRouter begins the Item of a recipient that a router delivers to while routing goes on.
const byRouter = "by "

// beside has a router deliver, and the others decide about the recipient itself.
func (w *walk) beside(r *router) Decision {
	return Decision{Kind: Expand, Router: r.Name, Into: []Child{{Address: w.Facts.Rcpt, Item: byRouter + r.Name}, {Address: w.Facts.Rcpt, Self: true}}}
}

// only has one router decide, whatever its condition says now.
func (w *walk) only(ctx context.Context, r *router) Decision {
	facts, ok := r.Affix.strip(w.Facts)
	if !ok {
		return deferred(r.Name, "4.3.5", "router "+r.Name+" no longer matches the address because its prefixes or suffixes have changed")
	}
	d := w.decide(ctx, r, facts)
	if d.Kind == Deliver {
		said, err := r.Say.eval(facts)
		if err != nil {
			return deferred(r.Name, "4.3.5", "router "+r.Name+": "+err.Error())
		}
		d.Handling = said
	}
	if d.Kind == decline || d.Kind == pass {
		d = deferred(r.Name, "4.3.5", "router "+r.Name+" no longer accepts the address")
	}
	w.note(r.Name, d.Kind, w.Item)
	return d
}

func (w *walk) decide(ctx context.Context, r *router, facts *policy.Facts) Decision {
	r, d := w.withTexts(ctx, r, facts)
	if r == nil {
		return d
	}
	switch {
	case r.Accept != "":
		return Decision{Kind: Deliver, Router: r.Name, Target: local(r.Accept)}
	case r.Redirect != nil:
		return w.redirect(ctx, r, facts)
	case w.assume != nil:
		return w.assumed(r, facts.Rcpt)
	case w.preview != nil && !r.Find.mayPass():
		return Decision{Kind: Deliver, Router: r.Name} // whatever the DNS says, no other router is asked
	case len(r.waysOut) > 0:
		return w.byWaysOut(ctx, r)
	case r.MX:
		return w.orElse(ctx, r, w.byMX(ctx, r, facts.Rcpt.Domain))
	}
	return w.orElse(ctx, r, w.byHosts(ctx, r))
}

// handledBy reports whether the recipient is in the place of its own address,
// which the router has expanded.
func (w *walk) handledBy(r *router) bool {
	for _, a := range w.Ancestors {
		if a.Router == r.Name && a.Address.Key() == w.Facts.Rcpt.Key() {
			return true
		}
	}
	return false
}

// verdicts are the words for what a router said.
var verdicts = map[Kind]string{
	Deliver: "accepted", Fail: "failed", Defer: "deferred", Expand: "expanded", decline: "declined", pass: "passed",
}

func (w *walk) note(router string, kind Kind, why string) {
	if w.Explain {
		w.steps = append(w.steps, Step{Router: router, Verdict: verdicts[kind], Why: why})
	}
}

func (w *walk) skipped(r *router, why string) {
	if w.Explain {
		w.steps = append(w.steps, Step{Router: r.Name, Verdict: "skipped", Why: why})
	}
}
