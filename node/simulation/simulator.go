package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/node/compile"
	"quorumta/node/counters"
	"quorumta/policy/filter"
	"quorumta/queue/event"
	"quorumta/security/login"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// Options configures a Simulator, which takes ownership of the policy and the logins.
type Options struct {
	File *config.File
	// SMTP holds the node's inbound options, without a store, logins, rate limits and greylisting.
	SMTP smtp.Options
	// WrapRcpt adds the stages that precede policy.rcpt and its rate limits.
	WrapRcpt func(smtp.Stage) smtp.Stage
	Logins   *login.Logins
	// Gaps is the record to which the sources in SMTP report.
	Gaps *Gaps
}

// Simulator submits messages to the inbound side of one configuration. It is not safe for concurrent use.
type Simulator struct {
	o        Options
	server   *smtp.Simulator
	store    store
	counters messageCounters
	// mail is the message that is being simulated.
	mail *Mail
}

// New returns a Simulator.
func New(o Options) (*Simulator, error) {
	s := &Simulator{o: o, counters: messageCounters{}}
	inbound := o.SMTP
	inbound.Store = &s.store
	inbound.LookupReverse = s.lookUpClientName
	p := &inbound.Policy
	p.Inspection.Filters = s.withoutServers(p.Inspection.Filters)
	rcpt, _ := p.Rcpt.(smtp.Rules)
	standalone, err := counters.NewStandalone(time.Now)
	if err == nil {
		err = counters.AddLimits(p, o.File, standalone)
	}
	if err != nil {
		return nil, err
	}
	for i := range rcpt {
		if g := rcpt[i].Greylist; g != nil {
			rcpt[i].Greylist = &rules.Greylist{Delay: g.Delay, Store: passedGreylist{}}
		}
	}
	if p.Rates != nil {
		p.Rates.Counters = s.counters
	}
	p.Sources.RateUsage = p.Rates.CurrentCount
	p.Rcpt = o.WrapRcpt(p.Rcpt)
	s.server, err = smtp.NewSimulator(inbound)
	return s, err
}

// withoutServers returns filters that select the same mail as chain, and ask nobody.
func (s *Simulator) withoutServers(chain filter.Chain) (replaced filter.Chain) {
	for _, f := range chain {
		unasked := unaskedFilter{f.Name, s.o.Gaps}
		f.Filter = unasked
		if slices.ContainsFunc(s.o.File.Filters, func(x value.Filter) bool { return x.Name == f.Name && x.Milter != nil }) {
			f.Filter = unaskedMilter{unasked}
		}
		f.IgnoresClient = true
		f.FailOpen = false // a condition that cannot be evaluated must not go unnoticed
		replaced = append(replaced, f)
	}
	return replaced
}

// lookUpClientName implements smtp.Options.LookupReverse.
func (s *Simulator) lookUpClientName(ctx context.Context, addr netip.Addr) (string, error) {
	if s.mail.ClientName != "" || !addr.IsValid() {
		return strings.ToLower(s.mail.ClientName), nil
	}
	return s.o.SMTP.LookupReverse(ctx, addr)
}

// Acceptance is what the inbound side does with a message.
type Acceptance struct {
	// Replies has the reply that settles each of the client's recipients: the first rejection, or else the one to the content.
	Replies []Reply
	// Application owns the message, unless that depends on ApplicationUnknown.
	Application        mail.Application
	ApplicationUnknown string
	// Message is nil if nothing would be queued.
	Message *Message
	// Unknown names the missing information on which Message depends, or is "".
	Unknown string
}

// DescribeAssumption returns a note on what a simulation with DNS and databases has left out, or "".
func (a *Acceptance) DescribeAssumption() string {
	if a.Unknown == "" {
		return ""
	}
	return a.Unknown + " was not asked, and is assumed to have no objection"
}

// DescribeSkippedPolicy returns a note for a message that is routed although its simulation has failed with err.
func DescribeSkippedPolicy(err error) string {
	return "the application was not determined and no policy rule was run, because " + err.Error()
}

// Reply is a reply to the client.
type Reply struct {
	mail.Reply
	// Rule is the rule that has caused a rejection, if any.
	Rule string
	// Unknown names the missing information on which the reply depends, or is "".
	Unknown string
}

// Describe returns the reply with its rule.
func (r Reply) Describe() string {
	if r.Rule == "" {
		return r.String()
	}
	return r.String() + " (rule " + r.Rule + ")"
}

// Submit runs a session for m. It fails if no listener can serve the client.
func (s *Simulator) Submit(ctx context.Context, m *Mail) (*Acceptance, error) {
	l, err := s.chooseListener(m)
	if err != nil {
		return nil, err
	}
	s.mail = m
	s.store = store{ctx: ctx}
	clear(s.counters)
	s.o.Gaps.assumesClean = m.AssumeClean
	client := smtp.SimulatedClient{Listener: l.Name, Addr: cmp.Or(m.Client, defaultClient).Unmap().WithZone(""), Login: cmp.Or(m.APIKey, mail.FoldLogin(m.Login)), TLS: m.StartTLS || m.Login != ""}
	s.assumeLogin(ctx, l, client.Login)
	session, err := s.server.Connect(ctx, client)
	if err != nil {
		return nil, err
	}
	d := dialogue{session: session, gaps: s.o.Gaps, result: &Acceptance{Replies: make([]Reply, len(m.To))}}
	err = d.run(m)
	session.Close()
	if err != nil {
		return nil, err
	}
	a := d.result
	a.Message = s.store.message
	if a.Message != nil {
		a.Application = a.Message.Accepted.Owner()
		a.Message.lookUpClientName = func() (string, error) {
			if l.Options.NoReverseDNS || isLocal(l) {
				return "", nil
			}
			return s.lookUpClientName(ctx, client.Addr)
		}
	} else {
		a.Application = ownerOfRejected(d.assigned, m.APIKey, client)
	}
	if !d.isNamed {
		a.ApplicationUnknown = a.Unknown
	}
	return a, nil
}

// ownerOfRejected returns the application of a message that was not queued.
func ownerOfRejected(assigned, apiKey string, client smtp.SimulatedClient) mail.Application {
	if name := cmp.Or(assigned, apiKey); name != "" {
		return mail.NamedApplication(name)
	}
	return (&event.Client{IP: client.Addr.String(), Login: client.Login}).Owner()
}

// isLocal reports whether l is a Unix socket.
func isLocal(l *smtp.Listener) bool { return strings.HasPrefix(l.Address, "/") }

// chooseListener returns the first listener that the client of m can use.
func (s *Simulator) chooseListener(m *Mail) (*smtp.Listener, error) {
	all := s.o.SMTP.Listeners
	first := func(matches func(smtp.Listener) bool) *smtp.Listener {
		i := slices.IndexFunc(all, func(l smtp.Listener) bool {
			return l.IsAPI == (m.APIKey != "") && (m.Listener == "" || l.Name == m.Listener) && matches(l)
		})
		if i < 0 {
			return nil
		}
		return &all[i]
	}
	l := first(func(l smtp.Listener) bool { return !isLocal(&l) && (m.Login == "" || len(l.Logins) > 0) })
	if l == nil && m.Login != "" && !m.Client.IsValid() {
		l = first(func(l smtp.Listener) bool { return isLocal(&l) })
	}
	switch {
	case l != nil:
		return l, nil
	case m.APIKey != "":
		return nil, errors.New("this node has no HTTP API")
	case m.Listener != "" && first(func(smtp.Listener) bool { return true }) == nil:
		return nil, fmt.Errorf("this node has no listener named %s", m.Listener)
	case m.Listener != "":
		return nil, fmt.Errorf("the listener %s does not serve such a client", m.Listener)
	case m.Login != "":
		return nil, errors.New("this node has no listener at which a user can log in")
	}
	return nil, errors.New("this node has no listener for clients on the network")
}

// assumeLogin makes the user count as authenticated by the first backend of l that may know it. It starts a new record
// of gaps.
func (s *Simulator) assumeLogin(ctx context.Context, l *smtp.Listener, name string) {
	s.o.Gaps.reset()
	if name == "" || len(l.Logins) == 0 {
		return
	}
	if l.IsAPI {
		s.o.Logins.Assume(name, compile.ApplicationLoginPrefix)
		return
	}
	possible := l.Logins
	if len(possible) > 1 {
		possible = slices.DeleteFunc(slices.Clone(possible), func(backend string) bool {
			password, known, err := s.o.Logins.PasswordFingerprint(ctx, backend, name)
			return err == nil && known && password == ""
		})
		s.o.Gaps.reset()
	}
	if len(possible) == 0 {
		possible = l.Logins
	}
	s.o.Logins.Assume(name, login.Origin(possible[0]))
	senders := map[string]bool{}
	for _, backend := range s.o.File.Logins {
		if slices.Contains(possible, backend.Name) {
			senders[backend.Senders] = true
		}
	}
	if len(senders) > 1 {
		s.o.Gaps.Assume("the backend that authenticates " + name)
	}
}

// dialogue is the client's side of one transaction.
type dialogue struct {
	session *smtp.SimulatedSession
	gaps    *Gaps
	result  *Acceptance
	// assigned is the application's name so far. isNamed is set if it was assigned before anything was unknown.
	assigned string
	isNamed  bool
}

// run sends m, and sets the replies of the result.
func (d *dialogue) run(m *Mail) error {
	reply, err := d.note(d.session.ReadReply())
	for _, command := range []string{"EHLO " + cmp.Or(m.Helo, defaultHelo), m.mailCommand()} {
		if err == nil && reply.Code < 400 {
			reply, err = d.note(d.session.Command(command))
		}
	}
	if err == nil && reply.Code < 400 {
		reply, err = d.sendMessage(m)
	}
	for i := range d.result.Replies {
		if d.result.Replies[i].Code == 0 {
			d.result.Replies[i] = reply
		}
	}
	return err
}

// sendMessage sends the recipients and the content. It sets the replies of rejected recipients, and returns the last reply.
func (d *dialogue) sendMessage(m *Mail) (reply Reply, err error) {
	const closing = 421
	accepted := false
	for i, to := range m.To {
		reply, err = d.note(d.session.Command("RCPT TO:<" + to + ">"))
		if err != nil || reply.Code == closing {
			return reply, err
		}
		if reply.Code >= 400 {
			d.result.Replies[i] = reply
		} else {
			accepted = true
		}
	}
	if !accepted {
		return reply, nil
	}
	reply, err = d.note(d.session.Command("DATA"))
	if err == nil && reply.Code < 400 {
		reply, err = d.note(d.session.SendContent(m.content()))
	}
	reply.Unknown = d.result.Unknown // a recipient whose reply is unknown might have changed this one
	return reply, err
}

// note records what a reply says about the application, and adds the missing information on which it depends.
func (d *dialogue) note(r smtp.SimulatedReply, err error) (Reply, error) {
	if r.Assigned != "" {
		d.assigned = r.Assigned
		d.isNamed = d.isNamed || (d.result.Unknown == "" && d.gaps.behind(false) == "")
	}
	reply := Reply{Reply: r.Reply, Rule: r.Rule, Unknown: d.gaps.behind(r.Code/100 == 4 && r.Rule == "")}
	d.result.Unknown = cmp.Or(d.result.Unknown, reply.Unknown)
	return reply, err
}
