package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/security/login"
	"quorumta/smtp"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
)

// Simulator submits messages to the inbound side of one configuration. It is not safe for concurrent use.
type Simulator struct {
	file    *config.File
	options smtp.Options
	logins  *compile.Logins
	// gaps is the record to which the sources in options report.
	gaps     *Gaps
	server   *smtp.Simulator
	store    store
	counters messageCounters
	// mail is the message that is being simulated.
	mail *Mail
}

// Accept runs m through the policy of f, whose tables must be open. It queries DNS and databases, and assumes that filters,
// policy services and next hops have no objection.
func Accept(ctx context.Context, f *config.File, routers *route.Table, resolver *dns.Resolver, m *Mail) (*Acceptance, error) {
	logins, release, err := compile.OpenLogins(f)
	if err != nil {
		return nil, err
	}
	defer release()
	s := &Simulator{file: f, logins: logins, gaps: &Gaps{}}
	if err := s.build(routers, inbound.Answers{Resolver: resolver}, func(*smtp.Policy) {}); err != nil {
		return nil, err
	}
	return s.Submit(ctx, m)
}

// build completes s. It adds the logins, the counters and the assumptions to a, and lets adjust change the policy.
func (s *Simulator) build(routers *route.Table, a inbound.Answers, adjust func(*smtp.Policy)) (err error) {
	s.counters = messageCounters{}
	a.Routers = func() *route.Table { return routers }
	a.Logins = s.logins
	a.Assume = s.gaps.assumeNoObjection
	a.Counters = &inbound.Counters{
		Rates: s.counters, Connections: new(rules.ConnectionCounter), Greylist: func(string) rules.GreylistStore { return passedGreylist{} },
	}
	s.options, err = inbound.New(s.file, inbound.NewListenerSet(s.file), a)
	if err != nil {
		return err
	}
	for i := range s.options.Listeners {
		if l := &s.options.Listeners[i]; l.IsAPI {
			l.TLS = smtp.TLSMode(s.file.API.Listener().TLSMode()) // the API's port terminates TLS
		}
	}
	o := s.options
	o.Store = &s.store
	o.LookupReverse = s.lookUpClientName
	adjust(&o.Policy)
	s.server, err = smtp.NewSimulator(o)
	return err
}

// lookUpClientName implements smtp.Options.LookupReverse.
func (s *Simulator) lookUpClientName(ctx context.Context, addr netip.Addr) (string, error) {
	if s.mail.ClientName != "" || !addr.IsValid() {
		return strings.ToLower(s.mail.ClientName), nil
	}
	return s.options.LookupReverse(ctx, addr)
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
	s.store = store{ctx: ctx, id: messageID()}
	clear(s.counters)
	s.gaps.assumesClean = m.AssumeClean
	client := smtp.SimulatedClient{
		Listener: l.Name, Addr: cmp.Or(m.Client, defaultClient).Unmap().WithZone(""),
		Login: cmp.Or(m.APIKey, mail.FoldLogin(m.Login)), TLS: m.StartTLS || m.Login != "",
	}
	isUncertain := AssumeLogin(ctx, s.file, s.logins, l, client.Login)
	s.gaps.reset()
	if isUncertain {
		s.gaps.Assume("the backend that authenticates " + client.Login)
	}
	session, err := s.server.Connect(ctx, client)
	if err != nil {
		return nil, err
	}
	d := dialogue{session: session, gaps: s.gaps, result: &Acceptance{Replies: make([]Reply, len(m.To))}}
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
	all := s.options.Listeners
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

// AssumeLogin makes the user count as authenticated by the first backend of l that may know it. It reports whether the
// allowed senders depend on that choice.
func AssumeLogin(ctx context.Context, f *config.File, logins *compile.Logins, l *smtp.Listener, name string) (isUncertain bool) {
	if name == "" || len(l.Logins) == 0 {
		return false
	}
	possible := l.Logins
	if len(possible) > 1 {
		possible = slices.DeleteFunc(slices.Clone(possible), func(backend string) bool {
			password, known, err := logins.PasswordFingerprint(ctx, backend, name)
			return err == nil && known && password == ""
		})
	}
	if len(possible) == 0 {
		possible = l.Logins
	}
	logins.Assume(name, login.Origin(possible[0]))
	senders := map[string]bool{}
	for _, backend := range f.Logins {
		if slices.Contains(possible, backend.Name) {
			senders[backend.Senders] = true
		}
	}
	return len(senders) > 1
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
