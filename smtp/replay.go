package smtp

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"strconv"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// RecordedMail is an accepted message or a rejection from the history.
type RecordedMail struct {
	At     time.Time
	Node   string
	Client event.Client
	// Stage is the last stage reached: connect, mail, rcpt or data.
	Stage string
	From  string
	To    []string
	// Rejection holds the rejecting rule and the reply. It is zero for an accepted message.
	Rejection struct{ Rule, Reply string }
	Inputs    policy.RecordedInput
	// Subject and StoredBytes are the subject and the size of event.Accepted.
	Subject     string
	StoredBytes int64
	// Content reads the last size bytes of the stored content. It is nil if the content has been deleted.
	Content func(size int64) (io.Reader, error)

	// author caches the address in From.
	author *mail.Address
}

// NewLoggedMail returns a record of a recipient in the log of another server. The replay ends before the content, whose size
// may be 0 if it is unknown. An empty client.Name means that the client has no name.
func NewLoggedMail(client event.Client, from, to mail.Address, sizeBytes int64) *RecordedMail {
	in := policy.RecordedInput("").With(inputClientName, "").With(inputAnnouncedSize, strconv.FormatInt(sizeBytes, 10))
	if !from.IsASCII() || !to.IsASCII() {
		in = in.With(inputUTF8, "")
	}
	return &RecordedMail{At: time.Now(), Client: client, Stage: "rcpt", From: from.String(), To: []string{to.String()}, Inputs: in}
}

// Sender returns the envelope sender as the client gave it.
func (r *RecordedMail) Sender() string {
	if from, changed := r.Inputs.Get(policy.InputGivenSender); changed || r.From == "<>" {
		return from
	}
	return r.From
}

// LoginOrigin returns the recorded result of Logins.LoginOrigin, or "".
func (r *RecordedMail) LoginOrigin() string {
	origin, _ := r.Inputs.Get(inputLogin)
	return origin
}

// UTF8 reports whether the client used SMTPUTF8.
func (r *RecordedMail) UTF8() bool {
	_, used := r.Inputs.Get(inputUTF8)
	return used
}

// WithOnlyRecipient returns a record of the client and sender of r naming only the given recipient.
func (r *RecordedMail) WithOnlyRecipient(to string) RecordedMail {
	return RecordedMail{
		At: r.At, Node: r.Node, Client: r.Client, Stage: "rcpt",
		From: r.Sender(), To: []string{to}, Inputs: r.storedInputs(inputTLS, policy.InputCertificate, inputUTF8),
	}
}

// WithClientAndSender returns a record with the recipients and the size of r, but another client address and sender, and no
// content.
func (r *RecordedMail) WithClientAndSender(ip, from string) RecordedMail {
	client := event.Client{IP: ip, Helo: "probe.example", Listener: r.Client.Listener, TLS: r.Client.TLS}
	return RecordedMail{
		At: r.At, Node: r.Node, Client: client, Stage: r.Stage, From: from, To: r.givenRecipients(), StoredBytes: r.StoredBytes,
		Inputs: r.storedInputs(inputTLS, inputUTF8, inputSize),
	}
}

// storedInputs returns the named inputs of r.
func (r *RecordedMail) storedInputs(names ...string) (stored policy.RecordedInput) {
	for _, name := range names {
		if value, ok := r.Inputs.Get(name); ok {
			stored = stored.With(name, value)
		}
	}
	return stored
}

// ReplayResult is the result of replaying recorded mail under a configuration.
type ReplayResult struct {
	// GivenRecipients lists the recipients as the client gave them. It has one entry without an address if the
	// transaction ended before RCPT.
	GivenRecipients []ReplayedRecipient
	// Message holds the final recipients and their policy actions. Origin maps them to GivenRecipients.
	rules.Message
	Sender   mail.Address
	Priority mail.Priority
	// Application is the name that a rule assigned, or "".
	Application string
	// Rules lists the rules that decided or rewrote something.
	Rules []string
	// Archives lists the journal archives that rules name.
	Archives []mail.Address
	// Input describes the message for routers. It is nil unless the message was accepted.
	Input *policy.Input
	// ContentUnavailable is set if the content was never received and might have been rejected.
	ContentUnavailable bool
}

// ReplayedRecipient is the outcome of a replay for one recipient.
type ReplayedRecipient struct {
	Address string
	// Decision is accept, discard, reject or defer, or zero if the record is insufficient.
	policy.Decision
	// MissingInput names the missing information in that case.
	MissingInput string
}

// GivenRecipientIndex returns the index in GivenRecipients of the recipient that r derives from, or -1 for an added copy.
func GivenRecipientIndex(r *mail.Recipient) int {
	if n, err := strconv.Atoi(strings.TrimPrefix(r.Original, originType+";")); err == nil {
		return n
	}
	return -1
}

// originType is the ORCPT address type with which a replay tracks recipients through rewrites.
const originType = "named"

// Replayer runs recorded mail through the sessions of an offline server, and stores nothing. It must be used by one
// goroutine, with mail in chronological order.
type Replayer struct {
	server     *Server
	endpoints  map[string]*endpoint
	inspection Inspection
	// Past holds the recorded inputs of the current mail.
	Past *policy.Replay
	mail *RecordedMail
	// mailDecisions caches the result of MAIL for transactions with several records, keyed by node, listener
	// and number. The older map is dropped when the newer one is full.
	mailDecisions [2]map[string]policy.Decision
}

// maxMailDecisions is the capacity of each map in mailDecisions.
const maxMailDecisions = 50_000

// NewReplayer returns a Replayer that uses the hostname, listeners, limits, policy and postmaster of o. Rules get the
// recorded answers to their queries through o.Policy.Sources.Replay; if that is nil, they ask the other sources. Filters never
// run. Recorded results of a filter are ignored if its Filter is nil, which marks a different filter with the same name.
func NewReplayer(o Options) (r *Replayer, err error) {
	r = &Replayer{
		Past: cmp.Or(o.Policy.Sources.Replay, new(policy.Replay)), mail: new(RecordedMail), inspection: o.Policy.Inspection,
		mailDecisions: [2]map[string]policy.Decision{{}, {}},
	}
	o.Store = replayStore{}
	o.Now = r.now
	o.LookupReverse = r.recordedClientName
	o.Policy.Inspection = Inspection{}
	o.Policy.ClientNames = false
	r.server, r.endpoints, err = newOfflineServer(o)
	if err != nil {
		return nil, err
	}
	r.server.stop() // the server never runs
	return r, nil
}

// replayStore is a Store that supports every feature and never receives a message.
type replayStore struct{ Store }

// AwaitReady implements Store.
func (replayStore) AwaitReady(context.Context) error { return nil }

// now returns the time of the current mail.
func (r *Replayer) now() time.Time { return r.mail.At }

// recordedClientName returns the client's name if it was looked up when the mail arrived.
func (r *Replayer) recordedClientName(context.Context, netip.Addr) (string, error) {
	name, stored := r.Past.Recorded.Get(inputClientName)
	if !stored {
		return "", r.Past.RecordMissing("client.name")
	}
	if name == "" {
		name = r.mail.Client.Name
	}
	return name, nil
}

// intInput returns a numeric input, or 0 if it is absent.
func (r *Replayer) intInput(name string) int64 {
	text, stored := r.Past.Recorded.Get(name)
	if !stored {
		return 0
	}
	n, _ := strconv.ParseInt(text, 10, 64) // we formatted it
	return n
}

// Replay replays m up to the stage that it originally reached. The policy variables in the result are valid until
// the next call.
func (r *Replayer) Replay(ctx context.Context, m *RecordedMail) *ReplayResult {
	r.mail = m
	*r.Past = policy.Replay{Recorded: m.Inputs}
	p := r.endpoints[m.Client.Listener]
	if p == nil {
		return m.WithOutcome(ReplayedRecipient{MissingInput: "the listener " + m.Client.Listener + ", which is not configured on this node"})
	}
	out := m.WithOutcome(ReplayedRecipient{})
	s := r.newReplaySession(ctx, p)
	defer s.state.close()
	end := r.replayConnectAndMail(s)
	if end.Verdict == policy.Accept && len(m.givenRecipients()) > 0 {
		end = r.replayTransaction(s, out)
	}
	out.applyFinalOutcome(end)
	out.ContentUnavailable = m.Stage != "data" && (m.Stage != "rcpt" || r.server.policy.Load().Content != nil || len(r.inspection.Filters) > 0)
	if t := s.tx; t != nil {
		t.accepted = end.Verdict == policy.Accept && m.Stage == "data"
		s.correctCounts(t)
		out.Rules = t.rules
		if end.Verdict == policy.Accept {
			out.Message = rules.Message{Recipients: t.envelope.Recipients, PolicyActions: t.actions.List}
			out.Archives = t.archives
			out.Application = t.application
			out.Sender = t.envelope.From
			out.Priority = t.envelope.Priority
			out.Input = r.routerVariables(s)
		}
	}
	return out
}

// givenRecipients returns the recipients as the client gave them.
func (r *RecordedMail) givenRecipients() []string {
	if named, ok := r.Inputs.Get(inputTo); ok {
		return strings.Split(named, "\n")
	}
	return r.To
}

// WithOutcome returns the result of a replay of r in which every recipient has the given outcome.
func (r *RecordedMail) WithOutcome(outcome ReplayedRecipient) *ReplayResult {
	to := r.givenRecipients()
	out := &ReplayResult{GivenRecipients: make([]ReplayedRecipient, max(len(to), 1))}
	for i := range to {
		out.GivenRecipients[i].Address = to[i]
	}
	out.applyFinalOutcome(outcome)
	return out
}

// ReplayReport is Replay for a report that we generated, such as a DSN. It is accepted unchanged.
func (r *Replayer) ReplayReport(m *RecordedMail, a *event.Accepted) *ReplayResult {
	r.mail = m
	*r.Past = policy.Replay{}
	out := &ReplayResult{Sender: a.Envelope.From, Input: &policy.Input{Sender: a.Envelope.From, Size: a.Size, IsDSN: true, Application: a.Owner()}}
	r.addHeaderVariables(out.Input)
	for i, to := range a.Envelope.Recipients {
		out.GivenRecipients = append(out.GivenRecipients, ReplayedRecipient{Address: m.To[i], Decision: acceptedOutcome().Decision})
		out.Recipients = append(out.Recipients, mail.Recipient{Address: to.Address, Original: originType + ";" + strconv.Itoa(i)})
	}
	return out
}

// applyFinalOutcome applies the outcome of the transaction to all recipients that were not rejected
// individually.
func (r *ReplayResult) applyFinalOutcome(end ReplayedRecipient) {
	for i := range r.GivenRecipients {
		// A failed transaction overrides accepted and discarded recipients, but a discarded one keeps its own rule if
		// the message is discarded too.
		if n := &r.GivenRecipients[i]; n.Verdict == "" ||
			(end.Verdict != policy.Accept && (n.Verdict == policy.Accept || (n.Verdict == policy.Discard && end.Verdict != policy.Discard))) {
			n.Decision = end.Decision
			n.MissingInput = end.MissingInput
		}
	}
}

// newReplaySession returns a session for the recorded client.
func (r *Replayer) newReplaySession(ctx context.Context, p *endpoint) *session {
	m := r.mail
	v := &connState{replayed: true}
	v.addr, _ = netip.ParseAddr(m.Client.IP) // local programs have no address
	s := &session{server: r.server, endpoint: p, conn: wire.NewReplayConn(withConnState(ctx, v), m.Client.Login), state: v}
	s.client = event.Client{IP: m.Client.IP, Listener: m.Client.Listener}
	return s
}

// replayConnectAndMail replays the connect stage and MAIL, and returns the outcome.
func (r *Replayer) replayConnectAndMail(s *session) ReplayedRecipient {
	m := r.mail
	in := r.Past.Recorded
	tls := m.Client.TLS
	if value, _ := in.Get(inputTLS); value == "true" {
		tls = "TLS"
	}
	certificate, _ := in.Get(policy.InputCertificate)
	if s.endpoint.TLS == TLSImplicit {
		s.client.TLS = tls
		s.certificate = certificate
	}
	if _, rejected := s.runConnectStage(); rejected != nil {
		return r.outcome(s, rejected)
	}
	s.tx = nil
	if m.Stage == "connect" {
		return acceptedOutcome()
	}
	s.client.Helo = m.Client.Helo
	s.client.TLS = tls
	s.certificate = certificate
	opts := &gosmtp.MailOptions{Size: r.intInput(inputAnnouncedSize), UTF8: m.UTF8()}
	if opts.Size > s.endpoint.wire.Load().MaxMessageBytes {
		return tooLargeOutcome()
	}
	return r.replayMail(s, m.Sender(), opts)
}

// acceptedOutcome returns the outcome for accepted mail.
func acceptedOutcome() ReplayedRecipient {
	return ReplayedRecipient{Verdict: policy.Accept}
}

// SizeLimitRule takes the place of a rule in the outcome of a message that exceeds the size limit of its listener.
const SizeLimitRule = "limits.message"

// tooLargeOutcome returns the size limit reply of package wire, which a replay bypasses.
func tooLargeOutcome() ReplayedRecipient {
	return ReplayedRecipient{
		Verdict: policy.Reject, Rule: SizeLimitRule, Reply: mail.Reply{Code: 552, Enhanced: "5.3.4", Text: "Message exceeds the size limit"},
	}
}

// tooManyOutcome returns the recipient limit reply of package wire, which a replay bypasses.
func tooManyOutcome() ReplayedRecipient {
	return ReplayedRecipient{Verdict: policy.Defer, Rule: "limits.recipients", Reply: mail.Reply{Code: 452, Enhanced: "4.5.3", Text: "Too many recipients"}}
}

// replayMail replays MAIL. Only the first record of a transaction counts against rate limits.
func (r *Replayer) replayMail(s *session, from string, opts *gosmtp.MailOptions) ReplayedRecipient {
	number, hasSeveralRecords := r.Past.Recorded.Get(inputTransactionNumber)
	key := r.mail.Node + " " + s.endpoint.Name + " " + number
	earlier, repeated := r.mailDecisions[0][key]
	if !repeated {
		earlier, repeated = r.mailDecisions[1][key]
	}
	if repeated && earlier.Verdict != policy.Accept {
		return ReplayedRecipient{Decision: earlier}
	}
	err := s.beginTransaction(from, opts, nil)
	if err == nil {
		err = s.countIfNamed(repeated)
	}
	if err == nil && !repeated {
		err = s.countMessage()
	}
	result := r.outcome(s, err)
	if hasSeveralRecords && !repeated && result.Verdict != "" {
		if len(r.mailDecisions[0]) == maxMailDecisions {
			r.mailDecisions = [2]map[string]policy.Decision{{}, r.mailDecisions[0]}
		}
		r.mailDecisions[0][key] = result.Decision
	}
	return result
}

// replayTransaction replays the recipients and the content, and returns the outcome of the transaction.
func (r *Replayer) replayTransaction(s *session, out *ReplayResult) ReplayedRecipient {
	t := s.tx
	t.recorded.before = int(r.intInput(inputAcceptedCount))
	t.recorded.rcptCommands = t.recorded.before + int(r.intInput(inputRejectedCount))
	for i := range out.GivenRecipients {
		n := &out.GivenRecipients[i]
		known := len(t.envelope.Recipients)
		end := tooManyOutcome()
		if t.recorded.before+len(t.recorded.givenRecipients) < s.endpoint.wire.Load().MaxRecipients {
			end = r.outcome(s, s.Rcpt(n.Address, &gosmtp.RcptOptions{OriginalRecipientType: originType, OriginalRecipient: strconv.Itoa(i)}))
		}
		if end.Verdict == "" {
			return end // this recipient might cause the content to be rejected for all
		}
		n.Decision = end.Decision
		if end.Verdict == policy.Accept {
			n.Rule = t.recorded.rule
			if len(t.envelope.Recipients) == known && t.recorded.discarded {
				n.Verdict = policy.Discard
			}
		}
	}
	if len(t.envelope.Recipients) == 0 {
		return acceptedOutcome()
	}
	t.applyRedirects()
	if err := s.rewriteSender(rewrite.EnvelopeFrom); err != nil {
		return r.outcome(s, err)
	}
	if r.mail.Stage != "data" {
		return r.replayRecipientFilters(s)
	}
	return r.replayContent(s, out)
}

// outcome converts the result of a session method to a replay outcome.
func (r *Replayer) outcome(s *session, err error) ReplayedRecipient {
	rule := s.state.rejectedBy
	s.state.rejectedBy = ""
	if err == nil {
		return acceptedOutcome()
	}
	if err == errDiscarded {
		return ReplayedRecipient{Verdict: policy.Discard, Rule: s.tx.lastRule()}
	}
	reply, ok := errors.AsType[*gosmtp.SMTPError](err)
	if !ok {
		reply = rejectPolicyFailed.reply()
	}
	if reply == rejectPolicyFailed.reply() && r.Past.LastMissing != "" {
		return ReplayedRecipient{MissingInput: r.Past.LastMissing}
	}
	d := policy.Decision{Verdict: policy.Reject, Rule: rule, Reply: fromSMTPError(reply)}
	if reply.Code < 500 {
		d.Verdict = policy.Defer
	}
	if reply == rejectPolicyFailed.reply() && s.state.failure != nil {
		d.Reply.Text = s.state.failure.Error()
	}
	return ReplayedRecipient{Decision: d}
}

// lastRule returns the rule most recently added to the transaction, or "".
func (t *transaction) lastRule() string {
	if len(t.rules) == 0 {
		return ""
	}
	return t.rules[len(t.rules)-1]
}
