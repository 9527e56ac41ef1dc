package smtp

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/mail/submission"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/policy/filter"
	"quorumta/policy/rewrite"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/security/returnpath"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// session implements go-smtp's Session for one client, from one EHLO to the next. Only the connection's
// goroutine uses it.
type session struct {
	server   *Server
	endpoint *endpoint
	conn     *wire.Conn
	state    *connState
	client   event.Client
	extended bool
	cipher   string
	// certificate is the name in the client's verified certificate (client.certificate).
	certificate string
	// logins holds all names of the client's account.
	logins []string
	// nameResolved is set once client.Name holds the reverse DNS result.
	nameResolved bool
	// submission completes the client's messages. It is set at MAIL, and is nil for relayed mail.
	submission *submission.Rules
	// sentOwnMail is set once a transaction has shown that the client is ours.
	sentOwnMail bool
	// nameErr is the reverse DNS failure in this transaction, if any.
	nameErr error
	tx      *transaction // nil between transactions
	// delayed is set instead of tx if MAIL has been rejected, but has got 250.
	delayed *delayedRejection
}

// transaction is one mail transaction, from MAIL on.
type transaction struct {
	envelope     mail.Envelope
	declaredSize int64     // SIZE
	releaseAt    time.Time // HOLDFOR or HOLDUNTIL; zero means immediately
	policy       *Policy
	rules        []string
	copyRules    []string // markers of event.CopyRuleMarker
	// originalSender is the sender as the client gave it. named records whether each recipient was rewritten, to detect
	// duplicates.
	originalSender mail.Address
	seenRecipients map[recipientKey]bool
	startedAt      time.Time
	// pendingSpan collects the steps before trace is set. It is nil if this node records no spans.
	pendingSpan *tracing.PendingSpan

	// These fields hold the lookups and results of rules in one transaction.
	//
	// lookups caches the lookups of conditions.
	lookups *policy.QueryCache
	// totalDelay is the total reply delay so far.
	totalDelay time.Duration
	actions    rules.RecipientActions
	// effects holds the rule effects for each accepted recipient. redirected is set if any of them redirects
	// or copies the mail.
	effects    [][]rules.EvaluatedEffects
	redirected bool
	// rateReceipt is the receipt for the size counted against rate limits. overLimit is the discard decision of an
	// exceeded limit.
	rateReceipt rules.RateReceipt
	overLimit   policy.Decision
	// requestReceipt holds the counts for the recipients of an API request, which sends nothing if one is refused.
	requestReceipt rules.RateReceipt
	// fingerprint is nil until the header has been read, and if the message is not deduplicated.
	fingerprint *intake.Fingerprint
	// limited is set if the message or one of its recipients has exceeded a rate limit.
	limited bool
	// senderAuth holds the sender authentication state, or nil if that is disabled.
	senderAuth *senderAuth
	// filters and mail cache the results of filterChain and filterMail. found lists the filters' findings for
	// the log.
	filters filter.Chain
	mail    *filter.Mail
	found   []string
	// identified is the declared application that the client belongs to, or nil.
	identified *applications.Entry
	// application is the name of identified, or else the first name that a rule assigned, or "". namedLate is set if
	// recipients had been accepted by then.
	application string
	namedLate   bool
	// unnamed lists the recipients that were accepted while application was "".
	unnamed []unnamedRecipient
	usage   applicationUsage
	// archives lists the recipients of a journal report, possibly with duplicates.
	archives []mail.Address
	// returnPathID is the message ID encoded in a recipient that is one of our signed return paths.
	returnPathID mail.MessageID
	recorded     inputRecording
	discards     discardList
	rejected     omittedList
	queueFile    submission.QueueFile

	trace    *transactionSpan // nil until the header has been read
	accepted bool
	size     int64
	header   inboundHeader
	// fieldsAboveReceived holds the fields that filters placed above our Received header.
	fieldsAboveReceived string
	// cancels release the contexts of cancelOnDisconnect, which the server's context would otherwise retain. The
	// commit may need work that began with them, so they are called only when the transaction ends.
	cancels []context.CancelFunc
}

// newSession returns a session with the current HELO and TLS state of c.
func newSession(p *endpoint, c *wire.Conn, v *connState) *session {
	helo, extended := c.Helo()
	ip := ""
	if v.addr.IsValid() {
		ip = v.addr.String()
	}
	versionCipher, cipher := tlsNames(c.TLS())
	return &session{
		server:   p.server,
		endpoint: p,
		conn:     c,
		client: event.Client{
			IP:       ip,
			Helo:     helo,
			Listener: p.Name,
			TLS:      versionCipher,
		},
		state:    v,
		extended: extended,
		cipher:   cipher,

		certificate: p.verifyCertificate(c.TLS(), v),
	}
}

// Mail implements go-smtp's Session. It begins a transaction and counts it against the rate limits. If either step fails,
// it corrects the counts and leaves the session without a transaction.
func (s *session) Mail(from string, opts *gosmtp.MailOptions) error {
	if s.endpoint.isOverdue() {
		s.conn.Drain()
	}
	pending := s.newPendingSpan()
	err := s.beginTransaction(from, opts, pending)
	if err == nil {
		err = s.countIfNamed(false)
	}
	if err == nil {
		err = s.countMessage()
	}
	if err == nil {
		return nil
	}
	if t := s.tx; t != nil {
		s.correctCounts(t)
		s.state.rejectedApplication = t.application
	}
	s.tx = nil
	s.traceRejectedMail(pending, err)
	s.delayed = delayRejection(s, from, opts.Size, err)
	if s.delayed != nil {
		return nil
	}
	return err
}

// beginTransaction starts a transaction, and validates, authorizes and rewrites its sender.
func (s *session) beginTransaction(from string, opts *gosmtp.MailOptions, pending *tracing.PendingSpan) error {
	if err := s.awaitStore(tracing.WithSpan(s.conn.Context(), pending)); err != nil {
		s.server.metrics.countRejection(s.conn.Context(), "unavailable")
		return queueFailureReply(err)
	}
	p := s.endpoint.policy()
	s.submission = s.endpoint.submissionRules(s.state.addr, false)
	s.setLogin(s.conn.Login()) // the client may have authenticated since EHLO
	identified := s.identify(p)
	if identified != nil {
		s.submission = s.endpoint.submissionRules(s.state.addr, true)
	}
	sender, err := mail.ParseAddress(s.qualifySender(from))
	if err != nil || (!sender.IsNull() && sender.Domain == "") {
		s.server.metrics.countRejection(s.conn.Context(), "syntax")
		return rejectBadSender.reply()
	}
	sender, utf8 := encodeUndeclared(sender, opts.UTF8)
	s.nameErr = nil
	s.client.Protocol = protocolName(s.extended, opts.UTF8, s.client.TLS != "", s.client.Login != "")
	s.tx = &transaction{
		envelope: mail.Envelope{
			From:     sender,
			Return:   wire.ConvertReturn(opts.Return),
			EnvID:    opts.EnvelopeID,
			EightBit: opts.Body == gosmtp.Body8BitMIME,
			UTF8:     utf8,
			// RFC 8689, section 4.1: this must be stored with the message.
			RequireTLS: opts.RequireTLS,
			Priority:   s.conn.ExtraMailOptions().Priority,
			DeliverBy:  s.conn.ExtraMailOptions().DeliverBy,
		},
		originalSender: sender,
		declaredSize:   opts.Size,
		releaseAt:      s.conn.ExtraMailOptions().ReleaseAt,
		policy:         p,
		identified:     identified,
		startedAt:      s.server.o.Now(),
		pendingSpan:    pending,
		actions:        rules.RecipientActions{List: s.state.policyActions()},
		application:    rules.FirstApplication(s.state.effects),
	}
	if identified != nil {
		s.tx.application = identified.Name
	}
	if s.conn.ExtraMailOptions().QueueOnly {
		s.tx.rules = []string{event.QueueOnlyMarker}
	}
	s.tx.senderAuth = newSenderAuth(s.tx.policy.Inspection.SenderAuth, s.state.addr, s.client.Helo, sender)
	s.tx.lookups = s.newQueryCache(s.tx.policy)
	err = s.checkLoginValid()
	if err == nil {
		err = checkLoginSource(s)
	}
	if err == nil {
		err = s.authorizeSender(sender)
	}
	if err == nil {
		if rejected := s.checkEntryEnvelope(stageMail, s.tx.entry(), ""); rejected != nil {
			s.server.metrics.countRejection(s.conn.Context(), rejected.reason)
			err = rejected
		}
	}
	if err == nil {
		err = s.rewriteSender(rewrite.SMTP)
	}
	s.tx.recorded.checkedSender = s.tx.envelope.From
	return err
}

// encodeUndeclared handles a non-ASCII address in a transaction without SMTPUTF8, which tolerated clients may
// send. It returns the address in ASCII if possible, and whether the transaction needs SMTPUTF8.
func encodeUndeclared(a mail.Address, declared bool) (_ mail.Address, utf8 bool) {
	if declared {
		return a, true
	}
	a = a.ToASCII()
	return a, !a.IsASCII()
}

// Rcpt implements go-smtp's Session.
func (s *session) Rcpt(to string, opts *gosmtp.RcptOptions) error {
	if s.delayed != nil {
		return s.delayed.rejectRecipient()
	}
	s.tx.recorded.rcptCommands++
	address, err := mail.ParseAddress(s.qualifyRecipient(to))
	if err != nil || address.IsNull() {
		s.server.metrics.countRejection(s.conn.Context(), "syntax")
		return rejectBadRecipient.reply()
	}
	declared := s.tx.envelope.UTF8
	address, s.tx.envelope.UTF8 = encodeUndeclared(address, declared)
	err = s.admitRecipient(address, opts)
	if err != nil {
		s.tx.envelope.UTF8 = declared
	}
	return err
}

// admitRecipient checks a recipient, and adds it to the transaction or returns its rejection.
func (s *session) admitRecipient(address mail.Address, opts *gosmtp.RcptOptions) error {
	recipient := newRecipient(address, opts)
	d := Decision{Rule: "postmaster", Verdict: policy.Accept}
	if s.isPostmaster(address) {
		// RFC 5321, section 4.5.1: postmaster is accepted regardless of policy.
		recipient.Address = s.server.o.Postmaster
	} else {
		var err error
		known := len(s.tx.rules)
		d, err = s.checkRecipient(&recipient)
		if err != nil {
			s.tx.rules = s.tx.rules[:known] // forget the rules of a rejected recipient
			return err
		}
	}
	if err := s.requireClientName(); err != nil {
		return err
	}
	s.tx.addRule(d.Rule)
	recorded := &s.tx.recorded
	recorded.givenRecipients = append(recorded.givenRecipients, address)
	recorded.rule = d.Rule
	recorded.discarded = d.Verdict == policy.Discard
	if d.Verdict == policy.Discard {
		s.logDiscardedRecipient(recipient.Address, d.Rule)
		s.tx.discards.recipients = append(s.tx.discards.recipients, discardedRecipient{address, recipient.Address, discardCause{stageRcpt, d.Rule}})
		return nil
	}
	s.tx.discards.recordReplacements(address, recipient.Address, slices.Concat(s.state.effects, d.Effects))
	s.tx.assignApplication(&d)
	if !s.tx.deduplicateRecipient(&recipient, address) {
		s.tx.addRecipient(recipient, s.state, &d)
	}
	return nil
}

// newRecipient returns a recipient with the DSN parameters of its RCPT command.
func newRecipient(a mail.Address, opts *gosmtp.RcptOptions) mail.Recipient {
	r := mail.Recipient{Address: a, Notify: wire.ConvertNotify(opts.Notify)}
	if opts.OriginalRecipient != "" {
		r.Original = strings.ToLower(string(opts.OriginalRecipientType)) + ";" + opts.OriginalRecipient
	}
	return r
}

// isPostmaster reports whether a is postmaster, without a domain or at our hostname.
func (s *session) isPostmaster(a mail.Address) bool {
	return strings.EqualFold(a.Local, "postmaster") &&
		(a.Domain == "" || strings.EqualFold(a.Domain, s.server.o.Hostname))
}

// checkRecipient rewrites a recipient and runs the policy and filters on it. It returns the decision, or the
// rejection as an error. One of our return paths is decoded to the address that it stands for; the original
// recipient (RFC 3461, section 4.2) keeps the given one.
func (s *session) checkRecipient(r *mail.Recipient) (Decision, error) {
	d := Decision{Rule: "srs", Verdict: policy.Accept}
	if err := s.rewriteRecipient(r, rewrite.SMTP, ""); err != nil {
		return d, err
	}
	input := s.policyVariables(r.Address)
	to, accepted, err := s.tx.policy.ReturnPaths.DecodeRecipient(input, s.server.o.Now())
	if err != nil {
		err = s.rejectReturnPath(r.Address, err)
		s.notifyFiltersOfRejection(*r, input, err)
		return d, err
	}
	if to != r.Address {
		s.tx.returnPathID = cmp.Or(s.tx.returnPathID, s.tx.policy.ReturnPaths.MessageID(r.Address, s.server.o.Now()))
		*r = r.WithAddress(to)
		input.Rcpt = to
	}
	// Any sender can have its address signed, so a signature does not vouch for a destination within it.
	if !accepted || input.Rcpt.HasEmbeddedDestination() {
		d, err = s.runRcptStage(input)
		if err == nil {
			err = s.checkSuppressed(&d, r.Address)
		}
		if err == nil {
			err = s.admitForApplication(&d, input)
		}
	}
	if err == nil {
		err = checkRecipientDomain(s, &d, r.Address)
	}
	if err != nil {
		s.tx.policy.Rates.Correct(s.tracedContext(), d.RateReceipt, 0)
		s.notifyFiltersOfRejection(*r, input, err)
		return d, err
	}
	if err := s.filterRecipient(*r, input); err != nil {
		return d, err
	}
	if err := s.rewriteRecipient(r, rewrite.EnvelopeTo, d.assignedName()); err != nil {
		return d, err
	}
	if s.state.app != nil {
		s.tx.requestReceipt = append(s.tx.requestReceipt, d.RateReceipt...)
	}
	s.tx.noteUnnamed(&d, input.Rcpt, r.Address)
	return d, nil
}

// rejectReturnPath logs and returns the reply for a forged, expired or untagged return path, or for a failure
// to check it.
func (s *session) rejectReturnPath(to mail.Address, err error) error {
	reply := rejectPolicyFailed.reply()
	switch {
	case errors.Is(err, returnpath.ErrForged):
		reply = rejectForged.reply()
	case errors.Is(err, returnpath.ErrBackscatter):
		reply = rejectBackscatter.reply()
	default:
		s.server.o.Log.Error("policy failed", "stage", "rcpt", "error", err)
		s.server.metrics.countRejection(s.conn.Context(), "policy_error")
		return reply
	}
	s.server.metrics.countRejection(s.conn.Context(), "return_path")
	s.server.o.Log.Info("refused", "stage", "rcpt", "client", s.client.IP, "helo", s.client.Helo,
		"from", s.tx.envelope.From.String(), "to", to.String(), "reply", reply.Message)
	return reply
}

// policyVariables returns the policy variables for the transaction and the given recipient.
func (s *session) policyVariables(rcpt mail.Address) *policy.Input {
	f := &policy.Input{
		ClientIP:         s.state.addr,
		ClientName:       s.client.Name,
		LookupClientName: s.clientName, Certificate: s.certificate, Logins: s.logins, Vars: s.state.vars, Queries: s.tx.lookups, Connection: s.connectionInfo,
		Helo:       s.client.Helo,
		Login:      s.client.Login,
		TLS:        s.client.TLS != "",
		Listener:   s.client.Listener,
		Sender:     s.tx.envelope.From,
		Rcpt:       rcpt,
		Size:       s.tx.declaredSize,
		Recipients: s.tx.recorded.before + len(s.tx.envelope.Recipients),
	}
	f.RcptCommands = s.tx.recorded.rcptCommands
	if api := s.state.app; api != nil {
		f.Resubmitted = api.Resubmitted
		f.LaterRecipients = len(api.Recipients) - f.RcptCommands
	}
	if key := s.apiKey(); key != "" {
		f.Application = mail.NamedApplication(key)
	}
	if e := s.tx.identified; e != nil {
		f.IdentifyAs(e.Name, e.RuleName())
	}
	f.AssignApplication(s.tx.application)
	return f
}

// addRule adds a rule name to the transaction unless it is already there.
func (t *transaction) addRule(name string) {
	if slices.Contains(t.rules, name) {
		return
	}
	t.rules = append(t.rules, name)
}

// Reset implements go-smtp's Session. It ends the transaction and records its metrics and span.
func (s *session) Reset() {
	if s.delayed != nil && s.delayed.recipients == 0 {
		s.server.o.OnRejected(s.delayed.record)
	}
	s.delayed = nil
	if s.tx == nil {
		return
	}
	t := s.tx
	s.tx = nil
	s.correctCounts(t)
	s.reportAccepted(t)
	if t.trace == nil {
		s.startTrace(t, nil, time.Time{})
	}
	elapsed := s.server.o.Now().Sub(t.startedAt)
	s.server.metrics.recordTransaction(t.trace.ctx, elapsed, t.accepted, t.size)
	t.trace.end()
	for _, cancel := range t.cancels {
		cancel()
	}
}

// Logout implements go-smtp's Session.
func (s *session) Logout() error {
	s.Reset()
	return nil
}
