package route

import (
	"context"
	"fmt"
	"slices"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// maxPreviewed bounds the addresses that one recipient is followed to: as many as a message may
// have recipients.
const maxPreviewed = 250_000

// preview is a recipient that is routed before its message is accepted.
type preview struct {
	members, archives []mail.Address
	// listed are the members, and followed the addresses that a router has named.
	listed   map[string]bool
	followed map[[2]string]bool
	// end, unless nil, is told of each address that is not expanded, and no member is listed.
	end func(Request, Decision)
}

// Journals reports whether a router names an archive.
func (t *Table) Journals() bool {
	return slices.ContainsFunc(t.routers, func(r router) bool { return r.Say.Journal != nil })
}

// Preview routes the recipient of the facts ahead of its delivery, for the journal report that is
// accepted with the message. members are the addresses that its mail comes to, through all aliases.
// archives are named by the routers on the way; one may stand there several times. Hosts are looked
// up only where that decides which router takes the mail. An error means that nobody can tell now.
func (t *Table) Preview(ctx context.Context, f *policy.Facts) (members, archives []mail.Address, err error) {
	p := &preview{listed: map[string]bool{}}
	if err := p.follow(ctx, t, Request{Facts: f}); err != nil {
		return nil, nil, err
	}
	return p.members, p.archives, nil
}

// follow routes an address, and those in its place. The walk bounds how deep that goes.
func (p *preview) follow(ctx context.Context, t *Table, q Request) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	w := walk{Table: t, Request: q, preview: p}
	d := w.route(ctx)
	switch {
	case p.end != nil && (d.Kind != Expand || len(d.Into) == 0):
		p.end(q, d)
		return nil
	case d.Kind == Defer:
		return fmt.Errorf("<%s>: %s", q.Facts.Rcpt, d.Reply)
	case len(p.followed) > maxPreviewed:
		return fmt.Errorf("<%s>: the alias expands to more than %d addresses", q.Facts.Rcpt, maxPreviewed)
	case d.Kind != Expand || len(d.Into) == 0:
		p.list(q.Facts.Rcpt)
		return nil
	}
	ancestors := append([]Ancestor{{Address: q.Facts.Rcpt, Router: d.Router}}, q.Ancestors...)
	if p.followed == nil {
		p.followed = map[[2]string]bool{}
	}
	for _, c := range d.Into {
		key := [2]string{d.Router, c.Address.Key()}
		if c.Item != "" { // a command or a file is delivered to under the address of its alias
			p.item(ctx, t, Request{Facts: q.Facts, Ancestors: ancestors, Item: c.Item}, c.Address)
			continue
		}
		if p.followed[key] && !c.Self && c.Address.Key() != q.Facts.Rcpt.Key() {
			continue
		}
		p.followed[key] = true
		f := *q.Facts
		if f.Rcpt = c.Address; !c.Self && d.Handling.Data != "" {
			f.Data = d.Handling.Data
		}
		if err := p.follow(ctx, t, Request{Facts: &f, Ancestors: ancestors}); err != nil {
			return err
		}
	}
	return nil
}

// item notes a command or a file that an alias names.
func (p *preview) item(ctx context.Context, t *Table, q Request, alias mail.Address) {
	if p.end == nil {
		p.list(alias)
		return
	}
	p.end(q, (&walk{Table: t, Request: q, preview: p}).route(ctx))
}

func (p *preview) list(a mail.Address) {
	if !p.listed[a.Key()] {
		p.listed[a.Key()] = true
		p.members = append(p.members, a)
	}
}

// journal notes the archives of a router that has come to the decision d. It returns that, unless
// nobody can tell who they are.
func (w *walk) journal(r *router, f *policy.Facts, d Decision) Decision {
	if w.preview == nil {
		return d
	}
	archives, err := r.Say.Journal.Addresses(f)
	if err != nil {
		return deferred(r.Name, "4.3.5", "router "+r.Name+": journal: "+err.Error())
	}
	w.preview.archives = append(w.preview.archives, archives...)
	return d
}

// onlyJournals reports whether the router names an archive, and takes no mail.
func (r *Router) onlyJournals() bool {
	return r.Say.Journal != nil && !r.MX && len(r.Hosts)+len(r.Find.WaysOut) == 0 && r.Accept == "" && r.Redirect == nil
}

// mayPass reports whether the router leaves a recipient to others for what the DNS says.
func (f *Find) mayPass() bool {
	return f.Secondary || slices.ContainsFunc([]Action{f.NotFound, f.Timeout, f.Self}, func(a Action) bool { return a == ActPass || a == ActDecline })
}
