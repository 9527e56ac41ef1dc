package preview

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/lookup"
	"quorumta/queue/event"
	"quorumta/smtp"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
)

// Configuration holds the compiled parts of a configuration that a replay needs. The replay uses them
// exclusively.
type Configuration struct {
	File *config.File
	// Listeners are those of the running node.
	Listeners inbound.ListenerSet
	// Tables holds its lookups.
	Tables map[string]*compile.Table
	// Budget is the limit on the SQL and LDAP queries of Tables, or nil.
	Budget *lookup.Budget
	// NewCounters returns private counters that follow now.
	NewCounters func(now func() time.Time) (*inbound.Counters, error)
	// Logins holds its authentication backends, and Outgoing its rules for outbound mail.
	Logins   *compile.Logins
	Outgoing *outgoing.Rules
	// Close closes the tables and backends.
	Close func()
}

// configReplayer replays mail through one configuration.
type configReplayer struct {
	*smtp.Replayer
	config  *Configuration
	routers *route.Table
	// policy is that of the sessions.
	policy smtp.Policy
	// backends maps each listener to its authentication backends.
	backends map[string][]string
	changes  Changes
	// isOriginal marks the configuration that is assumed to have handled the mail. It is replayed first.
	isOriginal bool
	// assumesNewPasswords is set if logins whose stored password has changed are replayed as successful.
	assumesNewPasswords bool
	// plansHeader is set if the configurations differ in the outbound rules that read the header.
	plansHeader bool
	// limitsConnections is set if limits on connections apply.
	limitsConnections bool
	// mail is the mail being replayed, and routed holds its routing decisions with their hosts if handled is set.
	mail   *recordedMail
	routed map[routedRecipient][]string
	// dependsOnDNS is set if a router accepted a recipient that it might have declined after a DNS lookup.
	dependsOnDNS bool
}

// newConfigReplayers prepares the configuration that handled the mail and another one for a replay.
func newConfigReplayers(handled, other *Configuration, changes Changes) (sides [2]*configReplayer, err error) {
	sides[0], err = newConfigReplayer(handled, changes, true)
	if err == nil {
		sides[1], err = newConfigReplayer(other, changes, false)
	}
	if err == nil {
		markChangedFilters(handled.File, other.File, sides[1].policy.Inspection.Filters)
	}
	return sides, err
}

// newConfigReplayer prepares c for a replay, replacing DNS, greylisting and counters with recorded or simulated state.
func newConfigReplayer(c *Configuration, changes Changes, handled bool) (*configReplayer, error) {
	s := &configReplayer{
		config: c, changes: changes.withoutEntryNames(), isOriginal: handled, plansHeader: changes.affectAny("rewrites", "dkim", "arc"),
		backends: map[string][]string{}, routed: map[routedRecipient][]string{},
	}
	var err error
	s.routers, err = compile.Routers(c.File, route.Options{Assume: s.assume}, c.Tables, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	counters, err := c.NewCounters(s.now)
	if err != nil {
		return nil, err
	}
	counters.Greylist = func(rule string) rules.GreylistStore { return greylist{s, rule} }
	// The history does not say which messages shared a connection, so only the rejected connections count.
	counters.SkipsConnection = func() bool { return !s.limitsConnections || s.mail.Stage != "connect" }
	o, err := inbound.New(c.File, c.Listeners, inbound.Answers{
		Routers: func() *route.Table { return s.routers }, Logins: c.Logins, Counters: counters, Recorded: new(policy.Replay),
	})
	if err != nil {
		return nil, err
	}
	for i := range o.Listeners {
		s.backends[o.Listeners[i].Name] = o.Listeners[i].Logins
	}
	p := &o.Policy
	if p.Rates != nil {
		for i := range p.Rates.Rates {
			r := &p.Rates.Rates[i]
			r.Limits = slices.DeleteFunc(r.Limits, func(l rules.RateLimit) bool { return l.Quantity == rules.Failures })
		}
	}
	p.Sources.Rejection = s.withRecordedRejections(p.Sources.Rejection)
	s.policy = *p
	s.Replayer, err = smtp.NewReplayer(o)
	return s, err
}

// now returns the time of the current mail.
func (s *configReplayer) now() time.Time {
	if s.mail == nil {
		return time.Time{}
	}
	return s.mail.At
}

// assume implements route.Options.Assume. If DNS would choose between routers, the history must show which one
// delivered.
func (s *configReplayer) assume(a route.Assumption) error {
	recordedRoute := (a.MX || a.MayPass) && slices.Contains(s.mail.deliveries, routedRecipient{a.Rcpt, a.Router})
	s.dependsOnDNS = s.dependsOnDNS || (a.MX && !recordedRoute)
	if a.MayPass && !recordedRoute {
		return s.Past.RecordMissing("the DNS results for the hosts of router " + a.Router)
	}
	return nil
}

// withRecordedRejections wraps the lookup behind rcpt.known so that it uses the recorded result if the routers
// would need DNS.
func (s *configReplayer) withRecordedRejections(
	query func(context.Context, *policy.Input) (string, error),
) func(context.Context, *policy.Input) (string, error) {
	return func(ctx context.Context, input *policy.Input) (string, error) {
		previousMissing := s.Past.LastMissing
		s.dependsOnDNS = false
		s.Past.LastMissing = ""
		reply, err := query(ctx, input)
		uncertain := s.dependsOnDNS || (err != nil && s.Past.LastMissing != "")
		s.Past.LastMissing = cmp.Or(s.Past.LastMissing, previousMissing)
		if !uncertain {
			return reply, err
		}
		if reply, stored := s.Past.Recorded.RecordedRejection(input); stored {
			return reply, nil
		}
		return "", s.Past.RecordMissing("the DNS result for the recipient domain, which rcpt.known needs")
	}
}

// greylist implements decide.Memory for one rule. It infers the state from the recorded outcome, and only for
// keys that the configuration that handled the mail queried.
type greylist struct {
	*configReplayer
	rule string
}

// Seen implements decide.Memory. It infers the greylisting state from the record: a key is new if this rule rejected
// the mail, and otherwise was seen long ago. It fails for a key that the original configuration did not query.
func (g greylist) Seen(_ context.Context, _, key string, _ time.Duration) (time.Duration, bool, error) {
	const longAgo = 365 * 24 * time.Hour
	m := g.mail
	if g.isOriginal {
		if m.greylisted == nil {
			m.greylisted = map[string]bool{}
		}
		m.greylisted[key] = m.Rejection.Rule == g.rule
	}
	isNew, seen := m.greylisted[key]
	if !seen {
		return 0, false, g.Past.RecordMissing("the greylisting state of the sender")
	}
	if isNew {
		return 0, false, nil
	}
	return longAgo, true, nil
}

// recipientOutcome is the outcome for one recipient under one configuration, or the reason why it is unknown.
type recipientOutcome struct {
	api.RecipientOutcome
	address, unknownReason string
	// uncertainReason names missing information that could hide a difference between the configurations.
	uncertainReason string
	// outboundErr is why the outbound rules cannot prepare the message, such as a missing signing key.
	outboundErr string
	// hops lists the hosts that routers name for the recipient.
	hops []nextHop
	// deliveries and discards count the routes in To that deliver the mail and that drop it.
	deliveries, discards int
	// reached lists the addresses of the routes that deliver, and security the TLS policies of those that use hosts.
	reached  []string
	security []hopSecurity
	// confined lists the addresses whose mail a sandbox drops, and sandboxMailboxes those of reached that receive it instead.
	confined, sandboxMailboxes []string
	// expandedBy lists the routers that have replaced the recipient with other addresses.
	expandedBy []string
}

// nextHop is a host that a router names, in lowercase.
type nextHop struct {
	router, host string
	port         uint16
}

// replay replays acceptance and routing, and returns an outcome for each recipient that the client gave. For the
// configuration that handled the mail, differs reports whether the result contradicts the record.
func (s *configReplayer) replay(ctx context.Context, m *recordedMail) (outcomes []recipientOutcome, differs bool, err error) {
	if m.unreplayable {
		return nil, false, nil
	}
	if s.isOriginal {
		s.followRenamedListener(m)
	}
	s.mail = m
	clear(s.routed)
	withheld := s.config.Budget.DeniedQueries()
	var p *smtp.ReplayResult
	if m.generated != nil {
		p = s.ReplayReport(&m.RecordedMail, m.generated)
	} else if outcome := s.authenticate(ctx, m); outcome != nil {
		p = m.WithOutcome(*outcome)
	} else {
		p = s.Replay(ctx, &m.RecordedMail)
	}
	outcomes = make([]recipientOutcome, len(p.GivenRecipients))
	first := -1 // first accepted recipient; copies are attributed to it
	for i, n := range p.GivenRecipients {
		f := &outcomes[i]
		f.address = n.Address
		f.unknownReason = n.MissingInput
		f.Action = string(n.Verdict)
		f.Rule = n.Rule
		switch n.Verdict {
		case policy.Reject, policy.Defer:
			f.Reply = n.Reply.String()
		case policy.Accept:
			f.ReachesUnrecordedStage = p.ContentUnavailable
			f.Sender = p.Sender.String()
			f.Priority = int(p.Priority)
			f.Rules = p.Rules
			if p.Application != m.apiKey() { // an entry for a key does not rename its mail
				f.Application = p.Application
			}
			if first < 0 {
				first = i
			}
		}
	}
	for i := range p.Recipients {
		origin := smtp.GivenRecipientIndex(&p.Recipients[i])
		if origin < 0 {
			origin = max(first, 0)
		}
		if err := s.route(ctx, p, uint32(i), &outcomes[origin]); err != nil {
			return nil, false, err
		}
	}
	if first >= 0 {
		outcomes[first].Journal = appendArchives(outcomes[first].Journal, p.Archives)
	}
	if s.config.Budget.DeniedQueries() > withheld {
		for i := range outcomes {
			outcomes[i].unknownReason = notQueriedReason
		}
		return outcomes, false, ctx.Err()
	}
	return outcomes, s.isOriginal && s.contradicts(m, p, outcomes), ctx.Err()
}

// apiKey returns the name of the API key that submitted a message, or "".
func (m *recordedMail) apiKey() string {
	if m.history == nil {
		return ""
	}
	return m.history.Accepted().Application.Name
}

// route routes recipient n of p, and adds the destinations, header changes, holds and journal archives to outcome. For
// the original configuration, it also records the possible hosts in s.routed.
func (s *configReplayer) route(ctx context.Context, p *smtp.ReplayResult, n uint32, outcome *recipientOutcome) error {
	for i := range p.PolicyActions {
		if t := &p.PolicyActions[i]; t.AppliesTo(n) {
			outcome.Header = appendHeaderChanges(outcome.Header, &t.Handling)
			if t.Hold && outcome.Action == string(policy.Accept) {
				outcome.Action = string(policy.Hold)
				outcome.Rule = t.Rule
			}
		}
	}
	input := *p.Input
	input.Rcpt = p.Recipients[n].Address
	input.Vars = p.Vars(n, nil)
	input.Recipients = len(p.Recipients)
	err := s.routers.EachFinalDecision(ctx, &input, func(q route.Request, d route.Decision) {
		apiRoute := api.RecipientRoute{Address: q.Input.Rcpt.String(), Router: d.Router}
		// "by " marks the copy of an unseen router, which keeps the recipient's address.
		if q.Item != "" && !strings.HasPrefix(q.Item, "by ") {
			apiRoute.Address = q.Item
		}
		switch {
		case d.Kind == route.Defer && s.Past.LastMissing != "":
			outcome.unknownReason = s.Past.LastMissing
		case d.Kind == route.Defer, d.Kind == route.Fail:
			apiRoute.Reply = d.Reply.String()
		case d.Kind == route.Expand:
			apiRoute.Via = "nobody"
		case !d.Target.Configured:
			apiRoute.Via = "transport " + d.Target.Transport
		default:
			apiRoute.Via = d.Target.Key
			for _, h := range d.Target.Hosts {
				outcome.hops = append(outcome.hops, nextHop{d.Router, strings.ToLower(h.Name), h.Port})
			}
		}
		if d.Kind == route.Deliver {
			s.prepareOutbound(ctx, p, &q, &d, &apiRoute, outcome)
		}
		for _, a := range q.Ancestors {
			outcome.expandedBy = appendName(outcome.expandedBy, a.Router)
		}
		if d.Router == event.SandboxStep {
			outcome.confined = append(outcome.confined, apiRoute.Address)
		}
		if d.Kind == route.Expand || (d.Kind == route.Deliver && s.discards(d.Target.Transport)) {
			outcome.discards++
		} else if apiRoute.Reply == "" {
			outcome.deliveries++
			outcome.reached = append(outcome.reached, apiRoute.Address)
			if slices.ContainsFunc(q.Ancestors, func(a route.Ancestor) bool { return a.Router == event.SandboxStep }) {
				outcome.sandboxMailboxes = append(outcome.sandboxMailboxes, apiRoute.Address)
			}
			if d.Target.TLS != "" {
				outcome.security = append(outcome.security, securityOf(&d, &apiRoute))
			}
		}
		if s.isOriginal {
			key := routedRecipient{q.Input.Rcpt, d.Router}
			s.routed[key] = append(s.routed[key], possibleHosts(&d.Target)...)
		}
		outcome.To = append(outcome.To, apiRoute)
		outcome.Header = appendHeaderChanges(outcome.Header, &d.Handling)
	})
	if err == nil && s.routers.Journals() {
		_, archives, _ := s.routers.Preview(ctx, &input) // EachFinalDecision has already reported a deferral
		outcome.Journal = appendArchives(outcome.Journal, archives)
	}
	if err != nil && ctx.Err() == nil { // the expansion is too large, as it would be in real delivery
		outcome.To = []api.RecipientRoute{{Address: input.Rcpt.String(), Reply: "451 " + err.Error()}}
		err = nil
		outcome.reached = nil
		outcome.security = nil
	}
	slices.SortStableFunc(outcome.To, func(a, b api.RecipientRoute) int { return strings.Compare(a.Address, b.Address) })
	return err
}

// discards reports whether the named transport drops its mail.
func (s *configReplayer) discards(transport string) bool {
	return slices.ContainsFunc(s.config.File.Transports, func(t config.Transport) bool { return t.Name == transport && t.Discard != nil })
}

// appendArchives adds journal archives to a sorted list, without duplicates.
func appendArchives(list []string, archives []mail.Address) []string {
	for _, a := range archives {
		list = append(list, a.String())
	}
	slices.Sort(list)
	return slices.Compact(list)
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
