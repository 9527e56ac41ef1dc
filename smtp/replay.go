package smtp

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"strconv"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/policy"
	"quorumta/internal/policy/rewrite"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// Recorded is mail as the record has it: a message that was taken, or a refusal.
type Recorded struct {
	At     time.Time
	Node   string
	Client event.Client
	// Stage is how far it came: connect, mail, rcpt or data.
	Stage string
	From  string
	To    []string
	// Refused is the rule that has refused it and the reply; zero for a message that was taken.
	Refused struct{ Rule, Reply string }
	Inputs  policy.Inputs
	// Subject and Stored are the subject and the size of event.Accepted.
	Subject string
	Stored  int64
	// Content reads the last so many octets of what is stored; nil where that is gone.
	Content func(size int64) (io.Reader, error)

	// author is the one in From, once it is read.
	author *mail.Address
}

// Sender is the one that the client has named.
func (m *Recorded) Sender() string {
	if from, changed := m.Inputs.Get(inFrom); changed || m.From == "<>" {
		return from
	}
	return m.From
}

// Replayed is what a configuration makes of recorded mail.
type Replayed struct {
	// Named are the recipients as the client has named them, or a single one without an address where
	// it did not come so far.
	Named []Named
	// Letter is who gets the mail, and what rules have said of them. Origin tells for which of Named.
	rules.Letter
	Sender   mail.Address
	Priority mail.Priority
	// Rules are those that have decided or rewritten something.
	Rules []string
	// Facts are those of the message, for routers; nil where nobody gets it.
	Facts *policy.Facts
	// Unseen: the content never came, and might have been refused.
	Unseen bool
}

// Named is what becomes of a recipient.
type Named struct {
	Address string
	// Decision is accept, discard, reject or defer; zero where the record cannot tell.
	policy.Decision
	// Unknown is what the record lacks then.
	Unknown string
}

// Origin is the index in Named of the recipient in whose place one is; -1 for a copy.
func Origin(r *mail.Recipient) int {
	if n, err := strconv.Atoi(strings.TrimPrefix(r.Original, originType+";")); err == nil {
		return n
	}
	return -1
}

// originType is that of the original recipients by which a replay follows each through rewrites.
const originType = "named"

// Replayer has sessions decide about recorded mail. Nobody is asked but tables and Policy.Sources.Refusal,
// and nothing is stored. It belongs to one goroutine, which gives it mail in the order of time.
type Replayer struct {
	server *Server
	ports  map[string]*port
	looks  Looks
	// Past is the mail at hand.
	Past policy.Past
	mail *Recorded
	// begun is what MAIL was told in transactions that have several records, by node, listener and number. Of the two
	// the older one is forgotten when the newer is full.
	begun [2]map[string]policy.Decision
}

// mostBegun is how many such transactions are remembered at least.
const mostBegun = 50_000

// NewReplayer makes one. Of the options it takes the hostname, listeners, limits, policy and postmaster.
// What is on record of a filter does not count where its Filter is nil: it is another one by that name.
func NewReplayer(o Options) (*Replayer, error) {
	r := &Replayer{ports: map[string]*port{}, looks: o.Policy.Looks, begun: [2]map[string]policy.Decision{{}, {}}}
	listeners := o.Listeners
	o.Listeners, o.Store, o.Log, o.Now, o.Reverse = nil, nowhere{}, slog.New(slog.DiscardHandler), r.now, r.name
	o.Policy.Looks, o.Policy.ClientNames, o.Policy.Sources.Past = Looks{}, false, &r.Past
	var err error
	if r.server, err = New(o); err != nil {
		return nil, err
	}
	r.server.stop() // it is never run
	for _, l := range listeners {
		p := &port{Listener: l, server: r.server}
		p.limit(r.server.limits.Load())
		r.ports[l.Name] = p
	}
	return r, nil
}

// nowhere is a store that can do all, and is never given a message.
type nowhere struct{ Store }

// Await implements Store.
func (nowhere) Await(context.Context) error { return nil }

// MayWish implements Store.
func (nowhere) MayWish() bool { return true }

// now is the time of the mail at hand.
func (r *Replayer) now() time.Time { return r.mail.At }

// name is the client's, if somebody has asked for it at the time.
func (r *Replayer) name(context.Context, netip.Addr) (string, error) {
	name, kept := r.Past.Inputs.Get(inName)
	if !kept {
		return "", r.Past.Miss("client.name")
	}
	if name == "" {
		name = r.mail.Client.Name
	}
	return name, nil
}

// number is an input that is one; 0 where it is not there.
func (r *Replayer) number(name string) int64 {
	text, kept := r.Past.Inputs.Get(name)
	if !kept {
		return 0
	}
	n, _ := strconv.ParseInt(text, 10, 64) // we have written it
	return n
}

// Play has the mail decided about, as far as it came. The facts in the result are good until the next call.
func (r *Replayer) Play(ctx context.Context, m *Recorded) *Replayed {
	r.mail, r.Past = m, policy.Past{Inputs: m.Inputs}
	out := &Replayed{}
	to := m.To
	if named, ok := m.Inputs.Get(inTo); ok {
		to = strings.Split(named, "\n")
	}
	out.Named = make([]Named, max(len(to), 1))
	for i := range to {
		out.Named[i].Address = to[i]
	}
	p := r.ports[m.Client.Listener]
	if p == nil {
		out.rest(Named{Unknown: "the listener " + m.Client.Listener + ", which is not configured on this node"})
		return out
	}
	s := r.session(ctx, p)
	defer s.visit.over()
	end := r.begin(s)
	if end.Do == policy.Accept && len(to) > 0 {
		end = r.transact(s, out)
	}
	out.rest(end)
	out.Unseen = m.Stage != "data" && (m.Stage != "rcpt" || r.server.policy.Load().Content != nil || len(r.looks.Filters) > 0)
	if t := s.tx; t != nil {
		t.accepted = end.Do == policy.Accept && m.Stage == "data"
		s.countSize(t)
		out.Rules = t.rules
		if end.Do == policy.Accept {
			out.Letter = rules.Letter{Recipients: t.envelope.Recipients, Treatments: t.treated.List}
			out.Sender, out.Priority, out.Facts = t.envelope.From, t.envelope.Priority, r.routed(s)
		}
	}
	return out
}

// Report is Play for a report that we have written: it is taken as it is.
func (r *Replayer) Report(m *Recorded, a *event.Accepted) *Replayed {
	r.mail, r.Past = m, policy.Past{}
	out := &Replayed{Sender: a.Envelope.From, Facts: &policy.Facts{Sender: a.Envelope.From, Size: a.Size, Report: true}}
	r.informOfHeader(out.Facts)
	for i, to := range a.Envelope.Recipients {
		out.Named = append(out.Named, Named{Address: m.To[i], Decision: accepted().Decision})
		out.Recipients = append(out.Recipients, mail.Recipient{Address: to.Address, Original: originType + ";" + strconv.Itoa(i)})
	}
	return out
}

// rest has the end of a transaction stand for all recipients that were not refused by themselves.
func (p *Replayed) rest(end Named) {
	for i := range p.Named {
		if n := &p.Named[i]; n.Do == "" || end.Do != policy.Accept && (n.Do == policy.Accept || n.Do == policy.Discard && end.Do != policy.Discard) {
			n.Decision, n.Unknown = end.Decision, end.Unknown
		}
	}
}

// session is that of the client on record.
func (r *Replayer) session(ctx context.Context, p *port) *session {
	m := r.mail
	v := &visit{replayed: true}
	v.addr, _ = netip.ParseAddr(m.Client.IP) // programs have none
	s := &session{server: r.server, port: p, conn: wire.Recorded(withVisit(ctx, v), m.Client.Login), visit: v}
	s.client = event.Client{IP: m.Client.IP, Listener: m.Client.Listener}
	return s
}

// begin plays the connection and MAIL.
func (r *Replayer) begin(s *session) Named {
	m, in := r.mail, r.Past.Inputs
	tls := m.Client.TLS
	if said, _ := in.Get(inTLS); said == "true" {
		tls = "TLS"
	}
	certificate, _ := in.Get(inCert)
	if s.port.TLS == TLSImplicit {
		s.client.TLS, s.certificate = tls, certificate
	}
	if _, refused := s.greet(); refused != nil {
		return r.outcome(s, refused)
	}
	s.tx = nil
	if m.Stage == "connect" {
		return accepted()
	}
	s.client.Helo, s.client.TLS, s.certificate, s.submission = m.Client.Helo, tls, certificate, s.port.submitted(s.visit.addr)
	opts := &gosmtp.MailOptions{Size: r.number(inAnnounced)}
	_, opts.UTF8 = in.Get(inUTF8)
	if opts.Size > s.port.wire.Load().MaxMessage {
		return tooLarge()
	}
	return r.mailOnce(s, m.Sender(), opts)
}

func accepted() Named { return Named{Decision: policy.Decision{Do: policy.Accept}} }

// tooLarge and tooMany are what the wire tells clients, which a replay does without.
func tooLarge() Named {
	return Named{Decision: policy.Decision{Do: policy.Reject, Rule: "limits.message", Reply: mail.Reply{Code: 552, Enhanced: "5.3.4", Text: "Message exceeds the size limit"}}}
}

func tooMany() Named {
	return Named{Decision: policy.Decision{Do: policy.Defer, Rule: "limits.recipients", Reply: mail.Reply{Code: 452, Enhanced: "4.5.3", Text: "Too many recipients"}}}
}

// mailOnce plays MAIL. A transaction is counted with the first of its records.
func (r *Replayer) mailOnce(s *session, from string, opts *gosmtp.MailOptions) Named {
	number, several := r.Past.Inputs.Get(inNumber)
	key := r.mail.Node + " " + s.port.Name + " " + number
	before, again := r.begun[0][key]
	if !again {
		before, again = r.begun[1][key]
	}
	if again && before.Do != policy.Accept {
		return Named{Decision: before}
	}
	err := s.begin(from, opts)
	if err == nil && !again {
		err = s.countMessage()
	}
	if err == nil {
		s.tx.delayed = rules.MostDelay // nobody waits
	}
	end := r.outcome(s, err)
	if several && !again && end.Do != "" {
		if len(r.begun[0]) == mostBegun {
			r.begun = [2]map[string]policy.Decision{{}, r.begun[0]}
		}
		r.begun[0][key] = end.Decision
	}
	return end
}

// transact plays the recipients and the content, and returns how the transaction ends.
func (r *Replayer) transact(s *session, out *Replayed) Named {
	t := s.tx
	t.recorded.before = int(r.number(inTaken))
	for i := range out.Named {
		n, known := &out.Named[i], len(t.envelope.Recipients)
		end := tooMany()
		if t.recorded.before+len(t.recorded.named) < s.port.wire.Load().MaxRecipients {
			end = r.outcome(s, s.Rcpt(n.Address, &gosmtp.RcptOptions{OriginalRecipientType: originType, OriginalRecipient: strconv.Itoa(i)}))
		}
		if end.Do == "" {
			return end // the content may be refused for this one, and so for all
		}
		if n.Decision = end.Decision; end.Do == policy.Accept {
			n.Rule = t.recorded.rule
			if len(t.envelope.Recipients) == known && t.recorded.discarded {
				n.Do = policy.Discard
			}
		}
	}
	if len(t.envelope.Recipients) == 0 {
		return accepted()
	}
	t.lead()
	if err := s.rewriteSender(rewrite.EnvelopeFrom); err != nil {
		return r.outcome(s, err)
	}
	if r.mail.Stage != "data" {
		return r.beforeContent(s)
	}
	return r.content(s, out)
}

// outcome is what an answer of a session comes to.
func (r *Replayer) outcome(s *session, err error) Named {
	rule := s.visit.refusedBy
	s.visit.refusedBy = ""
	if err == nil {
		return accepted()
	}
	if err == errDiscarded {
		return Named{Decision: policy.Decision{Do: policy.Discard, Rule: s.tx.lastRule()}}
	}
	told, ok := errors.AsType[*gosmtp.SMTPError](err)
	if !ok {
		told = policyFailed.reply()
	}
	if told == policyFailed.reply() && r.Past.Missed != "" {
		return Named{Unknown: r.Past.Missed}
	}
	d := policy.Decision{Do: policy.Reject, Rule: rule, Reply: replyOf(told)}
	if told.Code < 500 {
		d.Do = policy.Defer
	}
	if told == policyFailed.reply() && s.visit.failure != nil {
		d.Reply.Text = s.visit.failure.Error()
	}
	return Named{Decision: d}
}

// lastRule is the one that was last to go on record; "" where none is.
func (t *transaction) lastRule() string {
	if len(t.rules) == 0 {
		return ""
	}
	return t.rules[len(t.rules)-1]
}
