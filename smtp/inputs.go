package smtp

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/queue/event"
	"quorumta/smtp/wire"
)

// The inputs that rules saw are stored with each message or rejection, for use by a Replayer.

// Input names. They are stored and must not change.
const (
	inputSize              = "size"      // content size, if it was received completely
	inputExceededLimit     = "over"      // the limit that the content exceeded; its full size is unknown
	inputAnnouncedSize     = "announced" // SIZE
	inputTo                = "to"        // the accepted recipients as given by the client, one per line, if they were rewritten
	inputAcceptedCount     = "taken"     // number of recipients accepted before a rejected one
	inputRejectedCount     = "rejected"  // number of recipients rejected before a rejected one
	inputTransactionNumber = "tx"        // number of a transaction that has several records
	inputClientName        = "name"      // the client's name was looked up; "" if the record contains it
	inputTLS               = "tls"       // whether TLS was used; a rejection has no field for it
	inputUTF8              = "utf8"      // SMTPUTF8
	inputAuthors           = "authors"   // the From headers
	inputAuthorIsSender    = "a"         // the only From address is the envelope sender that the client gave
	inputLogin             = "login"     // how the client authenticated
	inputVerdict           = "verdict"   // a filter's name, verdict and reply, one per line
	inputFieldPrefix       = "h:"        // prefix of a header name; "" if absent, otherwise ":" and the value
	inputFilterPrefix      = "f:"        // prefix of a filter name; the score, a space and the finding
)

// How many of the first and last lookup results of a transaction are stored: maxRejectionLookups with each rejected
// recipient, maxLookups otherwise.
const (
	maxRejectionLookups = 6
	maxLookups          = 50
)

// inputRecording collects the inputs of a transaction in progress.
type inputRecording struct {
	// givenRecipients holds the accepted recipients as the client gave them.
	givenRecipients []mail.Address
	// rcptCommands counts the RCPT commands, accepted or not.
	rcptCommands int
	// checkedSender is the sender that the recipient rules see.
	checkedSender mail.Address
	// contentInputs holds the inputs from the header and from filters.
	contentInputs policy.RecordedInput
	// author is the input for the From header as it arrived. It is used unless contentInputs has one.
	author policy.RecordedInput
	// subject is the subject as it arrived, if Policy.RecordSubjectIf needs it.
	subject string
	// readSubject is message.subject, if a rule has read it and it may be private.
	readSubject *textutil.ExcerptSource
	// contentComplete is set once all content, of size bytes, has been received.
	contentComplete bool
	size            int64
	// exceededLimit is the size limit of the application if the content was cut off there.
	exceededLimit int64
	// number is assigned when the first recipient is rejected.
	number uint64
	// The remaining fields are for replays. before counts accepted recipients that are not replayed. rule
	// accepted or discarded the latest recipient, and lastRemovingRule is the last content rule that dropped one.
	before                 int
	rule, lastRemovingRule string
	discarded              bool
}

// collectInputs returns the inputs of the transaction so far, or of the connection if there is no transaction. They are
// stored so that the rules can be replayed. lookups limits the lookup results that are included.
func (s *session) collectInputs(lookups int) policy.RecordedInput {
	in := s.state.inputs
	t := s.tx
	if s.certificate != "" {
		in = in.With(policy.InputCertificate, s.certificate)
	}
	if s.nameResolved {
		in = in.With(inputClientName, "")
	}
	if logins := s.endpoint.policy().Logins; logins != nil && s.client.Login != "" {
		if origin := logins.LoginOrigin(s.endpoint.Logins, s.client.Login); origin != "" {
			in = in.With(inputLogin, origin)
		}
	}
	if t == nil {
		return in
	}
	in = t.lookups.AddResults(in.Concat(t.recorded.contentInputs), lookups)
	if _, recorded := t.recorded.contentInputs.Get(inputAuthors); !recorded && len(in)+len(t.recorded.author) < policy.MaxRecordedInputBytes {
		in = in.Concat(t.recorded.author)
	}
	if t.recorded.contentComplete {
		in = in.WithUnlimited(inputSize, strconv.FormatInt(t.recorded.size, 10))
	}
	if t.declaredSize > 0 {
		in = in.WithUnlimited(inputAnnouncedSize, strconv.FormatInt(t.declaredSize, 10))
	}
	if t.recorded.number > 0 {
		in = in.WithUnlimited(inputTransactionNumber, strconv.FormatUint(t.recorded.number, 36))
	}
	if t.envelope.UTF8 {
		in = in.WithUnlimited(inputUTF8, "")
	}
	return in
}

// acceptedInputs returns the inputs to store with an accepted message.
func (s *session) acceptedInputs(t *transaction, withSubject bool) policy.RecordedInput {
	in := s.collectInputs(maxLookups)
	if !withSubject {
		in = in.Without(subjectInputs...)
	}
	if t.originalSender != t.envelope.From {
		in = in.WithUnlimited(policy.InputGivenSender, t.originalSender.String())
	}
	if t.recorded.checkedSender != t.originalSender {
		in = in.WithUnlimited(policy.InputCheckedSender, t.recorded.checkedSender.String())
	}
	return t.withGivenRecipients(in, len(t.envelope.Recipients))
}

// withGivenRecipients adds the recipients as the client gave them, unless they equal the first recorded
// recipients of the envelope.
func (t *transaction) withGivenRecipients(in policy.RecordedInput, recorded int) policy.RecordedInput {
	same := func(a mail.Address, r mail.Recipient) bool { return a == r.Address }
	if slices.EqualFunc(t.recorded.givenRecipients, t.envelope.Recipients[:min(recorded, len(t.envelope.Recipients))], same) {
		return in
	}
	lines := make([]string, len(t.recorded.givenRecipients))
	for i, a := range t.recorded.givenRecipients {
		lines[i] = a.String()
	}
	return in.WithUnlimited(inputTo, strings.Join(lines, "\n"))
}

// rejectionInputs returns the inputs to store with a rejection. It returns none if no configuration could change
// the reply.
func (s *session) rejectionInputs(rejected *wire.Rejection, rule string) policy.RecordedInput {
	code, _, _ := strings.Cut(rejected.Reply, " ")
	switch {
	case slices.Contains([]string{"ehlo", "auth", "tls", "session"}, rejected.Stage), rule == event.SuppressionRule:
		return ""
	case rule == "" && slices.Contains([]string{"421", "500", "501", "530", "555"}, code): // session or syntax errors
		return ""
	case strings.HasSuffix(rejected.Reply, rejectUnavailable.reply().Message), strings.HasSuffix(rejected.Reply, rejectDiskFull.reply().Message):
		return ""
	}
	t := s.tx
	if t != nil && rejected.Stage == "rcpt" && t.recorded.number == 0 {
		t.recorded.number = s.endpoint.transactions.Add(1)
	}
	lookups := maxLookups
	if rejected.Stage == "rcpt" {
		lookups = maxRejectionLookups
	}
	in := s.collectInputs(lookups).WithUnlimited(inputTLS, strconv.FormatBool(s.client.TLS != ""))
	if t == nil {
		if rejected.Size > 0 {
			in = in.WithUnlimited(inputAnnouncedSize, strconv.FormatInt(rejected.Size, 10))
		}
		return in
	}
	switch rejected.Stage {
	case "rcpt":
		if n := len(t.recorded.givenRecipients); n > 0 {
			in = in.WithUnlimited(inputAcceptedCount, strconv.Itoa(n))
		}
		if n := t.recorded.rcptCommands - len(t.recorded.givenRecipients) - 1; n > 0 {
			in = in.WithUnlimited(inputRejectedCount, strconv.Itoa(n))
		}
	case "data":
		if !s.recordsSubject(t) {
			in = in.Without(subjectInputs...)
		}
		if limit := cmp.Or(t.recorded.exceededLimit, rejected.Size); limit > 0 {
			in = in.WithUnlimited(inputExceededLimit, strconv.FormatInt(limit, 10))
		}
		in = t.withGivenRecipients(in, loggedRecipients)
	}
	return in
}

// recordAuthor records the From fields of a header that has ended in the first chunk. Signing and rewriting rules
// usually depend on them.
func (t *transaction) recordAuthor() {
	if !t.header.inMemory() {
		return
	}
	authors := make([]string, 0, 1)
	for _, f := range t.header.original {
		if strings.HasPrefix(strings.TrimLeft(string(f), "\r"), "\n") { // rules take it for the empty line
			break
		}
		if f.Is("From") {
			authors = append(authors, string(f))
		}
	}
	from := strings.Join(authors, "")
	_, value, _ := strings.Cut(from, ":")
	value = strings.TrimSpace(value)
	sender := t.originalSender.String()
	name, bracketed := strings.CutSuffix(value, "<"+sender+">")
	// If the only author is plainly the envelope sender, a short marker replaces the field.
	if len(authors) == 1 && sender != "" && (value == sender || (bracketed && !strings.ContainsAny(name, ",<@(:;\\") && strings.Count(name, `"`)%2 == 0)) {
		t.recorded.author = inputAuthorIsSender + "="
	} else {
		t.recorded.author = policy.RecordedInput("").With(inputAuthors, from)
	}
}

// recordHeaderInputs records the header fields that the configuration reads.
func (s *session) recordHeaderInputs(t *transaction, m *StageInput) {
	stored := t.policy.Inspection.StoredFields
	mayDiffer := s.submission != nil || len(t.filters) > 0 // from what recordAuthor saw
	if (mayDiffer || (s.client.Login != "" && len(s.endpoint.Logins) > 0)) && !slices.Contains(stored, policy.InputAuthors) {
		stored = append(slices.Clip(stored), policy.InputAuthors)
	}
	if len(stored) == 0 {
		return
	}
	h, err := m.Header()
	if err != nil {
		return // a replay will report them as unknown
	}
	for _, name := range stored {
		if name == policy.InputAuthors {
			t.recorded.contentInputs = t.recorded.contentInputs.With(inputAuthors, string(header.Header(h.All("From")).Bytes()))
			continue
		}
		text, present := header.ValuesByName(header.Header(h.All(name)).Bytes())[name]
		if present {
			// The colon distinguishes an empty field from an absent one.
			text = ":" + text
		}
		t.recorded.contentInputs = t.recorded.contentInputs.With(inputFieldPrefix+name, text)
	}
}

// recordFilterInputs adds each filter's score and finding, and the combined verdict, to the inputs that are stored with
// the message for a later replay. It records nothing if the filters changed the envelope or body, which a replay cannot
// reproduce.
func (s *session) recordFilterInputs(t *transaction, findings *filter.Findings) {
	if f := &findings.Combined; f.Sender != nil || len(f.AddRcpt)+len(f.RemoveRcpt) > 0 || f.Body != nil {
		return
	}
	for _, configured := range t.filters {
		if f, responded := findings.ByFilter[configured.Name]; responded {
			// The value is the score, a space and the finding.
			t.recorded.contentInputs = t.recorded.contentInputs.With(inputFilterPrefix+configured.Name, strconv.FormatFloat(f.Score, 'g', -1, 64)+" "+f.Found)
		}
	}
	if decision := &findings.Combined.Decision; decision.Verdict != "" {
		// The value is the deciding filter's name, its verdict and its reply, one per line.
		t.recorded.contentInputs = t.recorded.contentInputs.WithUnlimited(inputVerdict,
			decision.Rule+"\n"+string(decision.Verdict)+"\n"+s.redactSubject(decision.Reply.String()))
	}
}
