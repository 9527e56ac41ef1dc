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

// Configuration holds the compiled parts of a configuration that a replay needs. The replay uses them
// exclusively.
type Configuration struct {
	File *config.File
	// SMTP holds the inbound options, without rate limits and rule sources.
	SMTP smtp.Options
	// Tables holds its lookups.
	Tables map[string]*rules.Table
	// Sources returns the rule sources for the given routers.
	Sources func(*route.Table) policy.Sources
	// Bound adds rate limits to a policy, with private counters that follow now.
	Bound func(p *smtp.Policy, now func() time.Time) error
}

// side replays mail through one configuration.
type side struct {
	*smtp.Replayer
	routers *route.Table
	// mail is the mail being replayed. today marks the current configuration.
	mail  *recorded
	today bool
	// byDNS is set if a router accepted a recipient that it might have declined after a DNS lookup.
	byDNS bool
}

// newSide prepares c for a replay, replacing DNS, greylisting and counters with recorded or simulated state.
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
	p.Connect = connect // the history does not say which messages shared a connection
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
	p.Sources.Used, p.Sources.Refusal = p.Rates.Used, s.withRecordedRefusals(p.Sources.Refusal)
	s.Replayer, err = smtp.NewReplayer(o)
	return s, err
}

// now returns the time of the current mail.
func (s *side) now() time.Time {
	if s.mail == nil {
		return time.Time{}
	}
	return s.mail.At
}

// assume implements route.Options.Assume. If DNS would choose between routers, the history must show which one
// delivered.
func (s *side) assume(a route.Assumption) error {
	taken := (a.MX || a.MayPass) && s.mail.deliveringRouter(a.Rcpt) == a.Router
	s.byDNS = s.byDNS || a.MX && !taken
	if a.MayPass && !taken {
		return s.Past.Miss("the DNS results for the hosts of router " + a.Router)
	}
	return nil
}

// withRecordedRefusals wraps the lookup behind rcpt.known so that it uses the recorded result if the routers
// would need DNS.
func (s *side) withRecordedRefusals(ask func(context.Context, *policy.Facts) (string, error)) func(context.Context, *policy.Facts) (string, error) {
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

// greylist implements decide.Memory for one rule. It infers the state from the recorded outcome, and only for
// keys that the current configuration queried.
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

// fate is the outcome for one recipient under one configuration, or the reason why it is unknown.
type fate struct {
	api.Fate
	address, unknown string
}

// play replays acceptance and routing, and returns a fate for each recipient that the client gave.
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
	first := -1 // first accepted recipient; copies are attributed to it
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

// route routes recipient n of p, and adds the destinations and header changes to f.
func (s *side) route(ctx context.Context, p *smtp.Replayed, n uint32, f *fate) error {
	for i := range p.Treatments {
		if t := &p.Treatments[i]; t.Of(n) {
			if f.Header = appendHeaderChanges(f.Header, &t.Handling); t.Hold && f.Do == string(policy.Accept) {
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
		f.To, f.Header = append(f.To, way), appendHeaderChanges(f.Header, &d.Handling)
	})
	if err != nil && ctx.Err() == nil { // the expansion is too large, as it would be in real delivery
		f.To, err = []api.Way{{Address: facts.Rcpt.String(), Reply: "451 " + err.Error()}}, nil
	}
	slices.SortStableFunc(f.To, func(a, b api.Way) int { return strings.Compare(a.Address, b.Address) })
	return err
}

// appendHeaderChanges adds the header additions and removals in h to list, without duplicates.
func appendHeaderChanges(list []string, h *mail.Handling) []string {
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
