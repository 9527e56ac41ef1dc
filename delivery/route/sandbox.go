package route

import (
	"context"
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
)

// HasSandboxes reports whether the configuration has a sandbox.
func (t *Table) HasSandboxes() bool { return t.applications.Sandbox != nil }

// SandboxOf returns the sandbox that applies to a request, or nil. If the message was accepted with one and the
// configuration has one too, the mail goes to the configured address, and only recipients that both exempt receive it.
func (t *Table) SandboxOf(q *Request) *event.Sandbox {
	if !t.HasSandboxes() {
		return q.Sandbox
	}
	configured := t.applications.Sandbox(q.Input)
	switch {
	case configured == nil:
		return q.Sandbox
	case q.Sandbox == nil, slices.Equal(configured.Except, q.Sandbox.Except):
		return configured
	}
	both := *configured
	both.Except = mail.Destinations(both.Except).Intersect(q.Sandbox.Except)
	return &both
}

// newWalk returns the state for routing a recipient. p is nil when routing for delivery.
func (t *Table) newWalk(q Request, p *preview) walk {
	w := walk{Table: t, Request: q, preview: p, sandbox: t.SandboxOf(&q)}
	if w.sandbox == nil || w.sandbox.Allows(q.Input.Rcpt) {
		return w
	}
	// The sandbox's address may be an alias for mailboxes in its own domain.
	w.confined = w.isCopy() || !w.sandbox.SharesMailboxDomain(q.Input.Rcpt) || !q.LeadsBackTo(w.sandbox)
	return w
}

// LeadsBackTo reports whether the recipient results from routing the address of the sandbox.
func (q *Request) LeadsBackTo(s *event.Sandbox) bool {
	for _, a := range q.Ancestors {
		if a.Router == "" { // an operator has replaced this address
			return false
		}
		if s.IsMailbox(a.Address) {
			return true
		}
	}
	return false
}

// isCopy reports whether the recipient is a blind copy, or results from one.
func (w *walk) isCopy() bool {
	child := w.Input.Rcpt
	for _, a := range w.Ancestors {
		if i, ok := w.index[a.Router]; ok && child != a.Address {
			if redirect := w.routers[i].Redirect; redirect != nil && redirect.Unseen {
				return true
			}
		}
		child = a.Address
	}
	return w.Copy
}

// applySandbox replaces the routers' decision for a recipient that must receive nothing. Aliases are still expanded,
// because only final recipients count, and a router's own decision to reject or discard the mail stands.
func (w *walk) applySandbox(d Decision) Decision {
	hasNoRoute := d.Kind == Fail && d.Router == ""
	if !hasNoRoute && (d.Kind != Deliver || w.discards(&d)) {
		return d
	}
	d = Decision{Kind: Expand, Router: event.SandboxStep, Reply: mail.Reply{Text: "dropped by the sandbox of application " + w.sandbox.Application}}
	if !w.sandbox.To.IsNull() && !w.isCopy() && !w.LeadsBackTo(w.sandbox) {
		d.Children = []Child{{Address: w.sandbox.To}}
		d.Reply.Text = "redirected by the sandbox of application " + w.sandbox.Application
	}
	w.addStep(d.Router, d.Kind, d.Reply.Text)
	return d
}

// bypassesFilter reports whether sandboxed mail skips the next hop of a FILTER action. A filter hands mail back as a new
// message without the sandbox, so it gets only final recipients that may receive it.
func (w *walk) bypassesFilter(ctx context.Context) bool {
	if w.sandbox == nil || w.confined {
		return w.confined
	}
	probe := *w
	probe.Explain = false
	probe.preview = new(preview)
	kind := probe.runRouters(ctx).Kind
	return kind == Expand || kind == Defer
}
