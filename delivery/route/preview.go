package route

import (
	"context"
	"fmt"
	"slices"

	"quorumta/mail"
	"quorumta/policy"
)

// maxPreviewedRecipients limits the addresses that one recipient is expanded to. It equals the recipient limit of a
// message.
const maxPreviewedRecipients = 250_000

// preview holds the state of routing a recipient ahead of delivery.
type preview struct {
	members, archives []mail.Address
	// listed deduplicates members, and followed holds the router and address pairs already expanded.
	listed   map[string]bool
	followed map[[2]string]bool
	// onFinal, if set, receives each final decision, and members stays empty.
	onFinal func(Request, Decision)
	// inherited holds the settings of the expansions that led to the current recipient.
	inherited mail.Handling
	// decider is the last router whose action did not decline or pass, with its host templates evaluated.
	decider *router
}

// Journals reports whether any router specifies a journal archive.
func (t *Table) Journals() bool {
	return slices.ContainsFunc(t.routers, func(r router) bool { return r.Recipient.Journal != nil })
}

// Preview routes a recipient ahead of delivery, for the journal report that is accepted with the message.
// members are the final addresses after alias expansion. archives are the journal archives of the routers
// involved and may contain duplicates. Hosts are looked up only if the result affects which router takes the
// mail. An error is a temporary failure.
func (t *Table) Preview(ctx context.Context, f *policy.Input) (members, archives []mail.Address, err error) {
	p := &preview{listed: map[string]bool{}}
	if err := p.follow(ctx, t, Request{Input: f}); err != nil {
		return nil, nil, err
	}
	return p.members, p.archives, nil
}

// follow routes an address and, recursively, its alias expansion. walk.route limits the depth.
func (p *preview) follow(ctx context.Context, t *Table, q Request) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	w := t.newWalk(q, p)
	d := w.route(ctx)
	switch {
	case p.onFinal != nil && (d.Kind != Expand || len(d.Children) == 0):
		p.finish(q, d)
		return nil
	case d.Kind == Defer:
		return fmt.Errorf("the routing of <%s> was deferred: %s", q.Input.Rcpt, d.Reply)
	case len(p.followed) > maxPreviewedRecipients:
		return fmt.Errorf("<%s>: the alias expands to more than %d addresses", q.Input.Rcpt, maxPreviewedRecipients)
	case d.Kind != Expand || len(d.Children) == 0:
		p.addMember(q.Input.Rcpt)
		return nil
	}
	ancestors := append([]Ancestor{{Address: q.Input.Rcpt, Router: d.Router}}, q.Ancestors...)
	if p.followed == nil {
		p.followed = map[[2]string]bool{}
	}
	inherited := p.inherited
	defer func() { p.inherited = inherited }()
	for _, c := range d.Children {
		p.inherited = inherited
		if !c.Self {
			p.inherited = inherited.Merge(d.Handling)
		}
		key := [2]string{d.Router, c.Address.Key()}
		if c.Item != "" { // commands and files are delivered under the alias's address
			if err := p.addItem(ctx, t, Request{Input: q.Input, Ancestors: ancestors, Item: c.Item, Sandbox: q.Sandbox, Copy: q.Copy}, c.Address); err != nil {
				return err
			}
			continue
		}
		if p.followed[key] && !c.Self && c.Address.Key() != q.Input.Rcpt.Key() {
			continue
		}
		p.followed[key] = true
		childInput := *q.Input
		childInput.Rcpt = c.Address
		if !c.Self && d.Handling.Data != "" {
			childInput.Data = d.Handling.Data
		}
		if err := p.follow(ctx, t, Request{Input: &childInput, Ancestors: ancestors, Sandbox: q.Sandbox, Copy: q.Copy}); err != nil {
			return err
		}
	}
	return nil
}

// finish reports a final decision, with the settings that the recipient inherits from its expansions.
func (p *preview) finish(q Request, d Decision) {
	d.Handling = p.inherited.Merge(d.Handling)
	p.onFinal(q, d)
}

// addItem records a command or file that an alias expands to.
func (p *preview) addItem(ctx context.Context, t *Table, q Request, alias mail.Address) error {
	if p.onFinal == nil {
		p.addMember(alias)
		return nil
	}
	w := t.newWalk(q, p)
	if w.confined { // the sandbox may replace it with an address
		return p.follow(ctx, t, q)
	}
	p.finish(q, w.route(ctx))
	return nil
}

// addMember adds a to the members unless it is already listed.
func (p *preview) addMember(a mail.Address) {
	if !p.listed[a.Key()] {
		p.listed[a.Key()] = true
		p.members = append(p.members, a)
	}
}

// collectArchives records the router's journal archives during a preview. It returns d, or a deferral if they
// cannot be evaluated.
func (w *walk) collectArchives(r *router, f *policy.Input, d Decision) Decision {
	if w.preview == nil {
		return d
	}
	archives, err := r.Recipient.Journal.EvalAddresses(f)
	if err != nil {
		return deferDecision(r.Name, "4.3.5", "router "+r.Name+": journal: "+err.Error())
	}
	w.preview.archives = append(w.preview.archives, archives...)
	return d
}

// onlyJournals reports whether the router only specifies a journal archive and takes no mail.
func (r *Router) onlyJournals() bool {
	return r.Recipient.Journal != nil && !r.MX && len(r.Hosts)+len(r.HostOptions.Upstreams) == 0 && r.Accept == "" && r.Redirect == nil
}

// mayPass reports whether a DNS result can make the router pass or decline.
func (f *HostOptions) mayPass() bool {
	return f.Secondary || slices.ContainsFunc([]Action{f.NotFound, f.Timeout, f.Self}, func(a Action) bool { return a == ActionPass || a == ActionDecline })
}
