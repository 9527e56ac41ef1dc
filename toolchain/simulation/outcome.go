package simulation

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"quorumta/config"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
)

// Offline simulates messages from the connection to the next hop, without querying any server.
type Offline struct {
	Simulator
	routers  *route.Table
	outgoing *outgoing.Rules
	// releases holds what Close must call.
	releases []func()
}

// OpenOffline returns a simulation of f, which the caller must close. It binds the expressions of f to its own tables, so f
// must not be handling mail.
func OpenOffline(f *config.File) (*Offline, error) {
	o := &Offline{file: f, gaps: &Gaps{}}
	if err := o.open(); err != nil {
		o.Close()
		return nil, err
	}
	return o, nil
}

// open opens the tables and logins, and builds the routers and the inbound side.
func (o *Offline) open() error {
	f := o.file
	tables, err := compile.OpenTables(f)
	if err != nil {
		return err
	}
	lookups, restore := tables.Withhold(f, o.gaps)
	o.releases = []func(){tables.Discard, restore}
	assumer := &assumer{gaps: o.gaps, standIns: routersWithStandIns(f, ".redirect")}
	o.routers, err = compile.Routers(f, route.Options{Assume: assumer.assume}, lookups, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	logins, release, err := compile.OpenLogins(f)
	if err != nil {
		return err
	}
	o.logins = logins
	o.releases = append(o.releases, release)
	// Nothing is recorded, so every query to DNS or another server fails.
	return o.build(o.routers, inbound.Answers{Recorded: &o.gaps.Replay}, func(p *smtp.Policy) {
		if f.HasStandIn("nets") || f.HasStandIn("lists") {
			p.Clients = nil // it tries the rules on other mail, whose gaps must not count for this message
		}
		p.Sources.Rejection = assumer.guardRejection(p.Sources.Rejection)
		o.outgoing = &outgoing.Rules{Rewrites: p.Rewrites, ReturnPaths: p.ReturnPaths}
	})
}

// Close closes the logins and the tables.
func (o *Offline) Close() {
	for _, release := range slices.Backward(o.releases) {
		release()
	}
}

// Outcome is what happens to a message.
type Outcome struct {
	Acceptance
	// Ends holds the ends of the routes that are known.
	Ends []End
	// RoutesUnknown names the missing information on which further routes depend, or is "".
	RoutesUnknown string
}

// End is the last step for a final recipient.
type End struct {
	// Recipient is the address that the next hop is given, or a "|command" or "/file".
	Recipient string
	Router    string
	// Obstacle says why the mail bounces or waits. If it is "", the router delivers or discards the mail.
	Obstacle  string
	Delivered bool
	// The other fields are set for delivered mail. Sender is valid unless it depends on SenderUnknown.
	Sender        mail.Address
	SenderUnknown string
	// Hosts holds the next hops that may be tried first, unless they depend on HostsUnknown.
	Hosts        []route.Host
	HostsUnknown string
	// TLS holds the level of each upstream. It is empty for a transport without hosts.
	TLS []route.TLSMode
}

// Evaluate simulates m. It fails if no listener can serve the client.
func (o *Offline) Evaluate(ctx context.Context, m *Mail) (*Outcome, error) {
	a, err := o.Submit(ctx, m)
	if err != nil {
		return nil, err
	}
	out := &Outcome{Acceptance: *a, RoutesUnknown: a.Unknown}
	if a.Message == nil || a.Unknown != "" {
		return out, nil
	}
	gaps := o.gaps
	standIns := routersWithStandIns(o.file, ".redirect")
	var routed []*Route
	_, err = a.Message.Route(ctx, func(r *Route) route.Decision {
		gaps.reset()
		r.Request.Explain = len(standIns) > 0
		d := o.routers.Route(ctx, r.Request)
		for _, step := range d.Steps {
			if step.Verdict != "skipped" && slices.Contains(standIns, step.Router) {
				gaps.Assume("the aliases of router " + step.Router)
			}
		}
		if unknown := gaps.behind(d.IsUnresolved()); unknown != "" {
			out.RoutesUnknown = cmp.Or(out.RoutesUnknown, unknown)
			return route.Decision{Kind: route.Defer}
		}
		routed = append(routed, r)
		return d
	})
	if err != nil {
		return nil, err
	}
	for _, r := range routed {
		if len(r.Children) == 0 {
			o.addEnd(out, r)
		}
	}
	return out, nil
}

// routersWithStandIns returns the names of the routers in which a value below the key suffix is unavailable.
func routersWithStandIns(f *config.File, suffix string) (names []string) {
	if len(f.UncheckedValues()) == 0 {
		return nil
	}
	for i := range f.Routers {
		if f.HasStandIn("routers[" + strconv.Itoa(i) + "]" + suffix) {
			names = append(names, f.Routers[i].Name)
		}
	}
	return names
}

// addEnd adds the end of a final route to out.
func (o *Offline) addEnd(out *Outcome, r *Route) {
	d := &r.Decision
	e := End{Recipient: r.Request.Input.Rcpt.String(), Router: d.Router}
	transport := o.transport(d.Target.Transport)
	switch {
	case r.HeldBy != "":
		e.Obstacle = "is held by rule " + r.HeldBy
	case d.Kind == route.Fail:
		e.Obstacle = "bounces: " + d.Reply.String()
	case d.Kind == route.Defer:
		e.Obstacle = "is deferred: " + d.Reply.String()
	case d.Kind == route.Deliver && (transport == nil || transport.Discard == nil):
		o.gaps.reset()
		err := o.setDelivery(&e, out.Message, r)
		if unknown := o.gaps.behind(err != nil); unknown != "" {
			out.RoutesUnknown = cmp.Or(out.RoutesUnknown, unknown)
			return
		}
		if err == nil {
			err = o.setSender(&e, out.Message, r, transport != nil && transport.SMTP == nil)
		}
		e.Delivered = err == nil
		if err != nil {
			e.Obstacle = "is deferred: " + err.Error()
		}
	}
	out.Ends = append(out.Ends, e)
}

// transport returns the named transport, or nil if it is not configured.
func (o *Offline) transport(name string) *config.Transport {
	all := o.file.Transports
	if i := slices.IndexFunc(all, func(t config.Transport) bool { return t.Name == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// transportVariables returns the variables with which the rules of the route's transport are evaluated.
func (o *Offline) transportVariables(r *Route) *policy.Input {
	input := *r.Request.Input
	input.Data = r.Handling.Data
	return o.routers.VariablesFor(r.Decision.Router, &input)
}

// setDelivery sets the recipient, hosts and TLS levels of e.
func (o *Offline) setDelivery(e *End, m *Message, r *Route) error {
	target := &r.Decision.Target
	e.Hosts = slices.DeleteFunc(slices.Clone(target.Hosts), func(h route.Host) bool { return h.Group > 0 })
	switch {
	case target.UnresolvedMX:
		e.HostsUnknown = "the MX records that router " + e.Router + " looks up"
	case slices.Contains(routersWithStandIns(o.file, ""), e.Router):
		e.HostsUnknown = "an environment variable in router " + e.Router
	}
	if upstreams := r.Decision.Upstreams; upstreams != nil {
		for _, upstream := range upstreams.Targets {
			e.TLS = append(e.TLS, upstream.TLS)
		}
	} else if target.UnresolvedMX || len(target.Hosts) > 0 {
		e.TLS = []route.TLSMode{target.TLS}
	}
	if item := r.Request.Item; strings.HasPrefix(item, "|") || strings.HasPrefix(item, "/") {
		e.Recipient = item
		return nil
	}
	routed := mail.Recipient{Address: r.Request.Input.Rcpt}
	to := []mail.Recipient{routed}
	err := o.outgoing.RewriteRecipients(target.Transport, to, func(int) *policy.Input { return o.transportVariables(r) }, m.Accepted.Envelope.UTF8)
	e.Recipient = recipient.ConfineRewrite(o.routers.SandboxOf(&r.Request), routed, to[0]).Address.String()
	return err
}

// setSender sets the envelope sender of e. isFinal is set for a transport other than SMTP.
func (o *Offline) setSender(e *End, m *Message, r *Route, isFinal bool) (err error) {
	a := &m.Accepted
	e.Sender, err = o.outgoing.ReturnPath(outgoing.Input{
		ID: a.ID, PolicyInput: o.transportVariables(r), From: r.Handling.ReturnPath(a.Envelope.From), Forwarded: r.Forwarded,
		FinalDelivery: isFinal, Now: m.At, Transport: r.Decision.Target.Transport, UTF8: a.Envelope.UTF8,
	})
	e.SenderUnknown = o.gaps.behind(err != nil)
	if e.SenderUnknown != "" {
		return nil
	}
	return err
}

// assumer stands in for DNS when routers look up their hosts.
type assumer struct {
	gaps *Gaps
	// standIns names the routers whose alias files are unavailable.
	standIns []string
	// reachedMX is set once a router has taken a recipient whose domain might not exist.
	reachedMX bool
}

// assume implements route.Options.Assume. It fails if DNS could choose another router.
func (a *assumer) assume(x route.Assumption) error {
	a.reachedMX = a.reachedMX || x.MX
	if x.MayPass {
		return a.gaps.RecordMissing("the DNS records of the hosts of router " + x.Router)
	}
	return nil
}

// guardRejection wraps policy.Sources.Rejection, so that it fails if the routers alone cannot tell whether an address exists.
func (a *assumer) guardRejection(query func(context.Context, *policy.Input) (string, error)) func(context.Context, *policy.Input) (string, error) {
	return func(ctx context.Context, input *policy.Input) (string, error) {
		if len(a.standIns) > 0 {
			return "", a.gaps.RecordMissing("the aliases of router " + a.standIns[0])
		}
		earlier := a.gaps.LastMissing
		a.gaps.LastMissing = ""
		a.reachedMX = false
		reply, err := query(ctx, input)
		missing := a.gaps.LastMissing
		a.gaps.LastMissing = cmp.Or(missing, earlier)
		switch {
		case a.reachedMX:
			return "", a.gaps.RecordMissing("the DNS records of " + input.Rcpt.Domain)
		case err != nil && missing != "":
			return "", a.gaps.RecordMissing(missing) // unlike err, on_error does not skip it
		}
		return reply, err
	}
}
