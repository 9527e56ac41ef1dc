package forecast

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"quorumta/delivery/route"
	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/node/rules"
	"quorumta/smtp"
	"quorumta/smtp/rates"
	decide "quorumta/smtp/rules"
)

// Configuration is one as far as mail is played through it. Nobody else may use its parts.
type Configuration struct {
	File *config.File
	// SMTP is how it takes mail, without its limits on rates and the sources of its rules.
	SMTP smtp.Options
	// Tables are its lookups.
	Tables map[string]*rules.Table
	// Sources are those of its rules, with these routers.
	Sources func(*route.Table) policy.Sources
	// Bound gives a policy its limits, with counts of their own that go by a clock.
	Bound func(p *smtp.Policy, now func() time.Time) error
}

// side plays mail through one configuration.
type side struct {
	*smtp.Replayer
	routers *route.Table
	// mail is that at hand; today says that this is the configuration in force.
	mail  *recorded
	today bool
	// byDNS: a router has taken a recipient whom it might not, had it asked the DNS.
	byDNS bool
}

func newSide(c *Configuration, today bool) (*side, error) {
	s, o := &side{today: today}, c.SMTP
	var err error
	s.routers, err = rules.Routers(c.File, route.Options{Assume: s.assume}, c.Tables, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	p := &o.Policy
	connect := p.Connect
	rcpt, _ := p.Rcpt.(smtp.Rules)
	if err := c.Bound(p, s.now); err != nil {
		return nil, err
	}
	p.Connect = connect // which messages shared a connection is on no record
	for i := range rcpt {
		if g := rcpt[i].Greylist; g != nil {
			rcpt[i].Greylist = &decide.Greylist{For: g.For, Memory: greylist{s, rcpt[i].Name}}
		}
	}
	if p.Rates != nil {
		for i := range p.Rates.Rates {
			r := &p.Rates.Rates[i]
			r.Limits = slices.DeleteFunc(r.Limits, func(l rates.Limit) bool { return l.What == rates.Failures })
		}
	}
	p.Sources = c.Sources(s.routers)
	p.Sources.Used, p.Sources.Refusal = p.Rates.Used, s.refusal(p.Sources.Refusal)
	s.Replayer, err = smtp.NewReplayer(o)
	return s, err
}

// now is the time of the mail at hand.
func (s *side) now() time.Time {
	if s.mail == nil {
		return time.Time{}
	}
	return s.mail.At
}

// assume implements route.Options.Assume. Where the DNS chooses among routers, the history must tell.
func (s *side) assume(a route.Assumption) error {
	taken := (a.MX || a.MayPass) && s.mail.takenBy(a.Rcpt) == a.Router
	s.byDNS = s.byDNS || a.MX && !taken
	if a.MayPass && !taken {
		return s.Past.Miss("the DNS results for the hosts of router " + a.Router)
	}
	return nil
}

// refusal has the record answer rcpt.known where the routers would ask the DNS.
func (s *side) refusal(ask func(context.Context, *policy.Facts) (string, error)) func(context.Context, *policy.Facts) (string, error) {
	return func(ctx context.Context, f *policy.Facts) (string, error) {
		missed := s.Past.Missed
		s.byDNS, s.Past.Missed = false, ""
		reply, err := ask(ctx, f)
		unsure := s.byDNS || err != nil && s.Past.Missed != ""
		if s.Past.Missed = cmp.Or(s.Past.Missed, missed); !unsure {
			return reply, err
		}
		if reply, kept := s.Past.Inputs.KeptRefusal(f); kept {
			return reply, nil
		}
		return "", s.Past.Miss("the DNS result for the recipient domain, which rcpt.known needs")
	}
}

// greylist implements decide.Memory for a rule. What today's configuration has asked is known by what
// became of the mail, and nothing else is.
type greylist struct {
	*side
	rule string
}

// Seen implements decide.Memory.
func (g greylist) Seen(_ context.Context, _, key string, _ time.Duration) (time.Duration, bool, error) {
	const longAgo = 365 * 24 * time.Hour
	m := g.mail
	if g.today {
		if m.greylisted == nil {
			m.greylisted = map[string]bool{}
		}
		m.greylisted[key] = m.Refused.Rule == g.rule
	}
	isNew, asked := m.greylisted[key]
	if !asked {
		return 0, false, g.Past.Miss("the greylisting state of the sender")
	}
	if isNew {
		return 0, false, nil
	}
	return longAgo, true, nil
}

// fate is what a side does with a recipient, or what it cannot tell.
type fate struct {
	api.Fate
	address, unknown string
}

// play has the mail taken and routed, and returns a fate for each recipient that its client has named.
func (s *side) play(ctx context.Context, m *recorded) ([]fate, error) {
	if m.unplayable {
		return nil, nil
	}
	s.mail = m
	var p *smtp.Replayed
	if m.report != nil {
		p = s.Report(&m.Recorded, m.report)
	} else {
		p = s.Play(ctx, &m.Recorded)
	}
	fates := make([]fate, len(p.Named))
	first := -1 // of those that are taken: it stands for copies
	for i, n := range p.Named {
		f := &fates[i]
		f.address, f.unknown, f.Do, f.Rule = n.Address, n.Unknown, string(n.Do), n.Rule
		switch n.Do {
		case policy.Reject, policy.Defer:
			f.Reply = n.Reply.String()
		case policy.Accept:
			f.Unseen, f.Sender, f.Priority, f.Rules = p.Unseen, p.Sender.String(), int(p.Priority), p.Rules
			if first < 0 {
				first = i
			}
		}
	}
	for i := range p.Recipients {
		origin := smtp.Origin(&p.Recipients[i])
		if origin < 0 {
			origin = max(first, 0)
		}
		if err := s.route(ctx, p, uint32(i), &fates[origin]); err != nil {
			return nil, err
		}
	}
	return fates, ctx.Err()
}

// route adds to a fate where the mail goes of one of those who get the message.
func (s *side) route(ctx context.Context, p *smtp.Replayed, n uint32, f *fate) error {
	for i := range p.Treatments {
		if t := &p.Treatments[i]; t.Of(n) {
			if f.Header = appendHeader(f.Header, &t.Handling); t.Hold && f.Do == string(policy.Accept) {
				f.Do, f.Rule = string(policy.Hold), t.Rule
			}
		}
	}
	facts := *p.Facts
	facts.Rcpt, facts.Vars, facts.Recipients = p.Recipients[n].Address, p.Vars(n, nil), len(p.Recipients)
	err := s.routers.Ends(ctx, &facts, func(q route.Request, d route.Decision) {
		way := api.Way{Address: q.Facts.Rcpt.String(), Router: d.Router}
		if q.Item != "" && !strings.HasPrefix(q.Item, "by ") {
			way.Address = q.Item
		}
		switch {
		case d.Kind == route.Defer && s.Past.Missed != "":
			f.unknown = s.Past.Missed
		case d.Kind == route.Defer, d.Kind == route.Fail:
			way.Reply = d.Reply.String()
		case d.Kind == route.Expand:
			way.Via = "nobody"
		case !d.Target.Named:
			way.Via = "transport " + d.Target.Transport
		default:
			way.Via = d.Target.Key
		}
		f.To, f.Header = append(f.To, way), appendHeader(f.Header, &d.Handling)
	})
	if err != nil && ctx.Err() == nil { // the list is too long: so it would be in earnest
		f.To, err = []api.Way{{Address: facts.Rcpt.String(), Reply: "451 " + err.Error()}}, nil
	}
	slices.SortStableFunc(f.To, func(a, b api.Way) int { return strings.Compare(a.Address, b.Address) })
	return err
}

// appendHeader adds what is done to a header, each thing once.
func appendHeader(list []string, h *mail.Handling) []string {
	add := func(change string) {
		if !slices.Contains(list, change) {
			list = append(list, change)
		}
	}
	for _, field := range h.Add {
		add(field)
	}
	for _, name := range h.Remove {
		add("-" + name)
	}
	return list
}
