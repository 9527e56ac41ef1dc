package smtp

import (
	"bufio"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/filter"
)

// This file replays the content stage from recorded inputs, without running filters.

// replayRecipientFilters finishes the replay of a rejected recipient. A filter's rejection is repeated if that
// filter still applies.
func (r *Replayer) replayRecipientFilters(s *session) ReplayedRecipient {
	rejected := r.mail.Rejection
	chain, err := r.matchingFilters(s)
	if err != nil {
		return r.outcome(s, s.stageFailure(stageFilters, err))
	}
	if !slices.ContainsFunc(chain, func(f filter.Configured) bool { return f.Name == rejected.Rule }) {
		return acceptedOutcome()
	}
	d := policy.Decision{Verdict: policy.Defer, Rule: rejected.Rule, Reply: parseReply(rejected.Reply)}
	if d.Reply.Code >= 500 {
		d.Verdict = policy.Reject
	}
	return ReplayedRecipient{Decision: d}
}

// parseReply parses a reply that this server recorded.
func parseReply(text string) mail.Reply {
	digits, rest, _ := strings.Cut(text, " ")
	code, _ := strconv.Atoi(digits)
	return mail.Reply{Code: code, Text: rest}
}

// replayContent takes the recorded message through the checks of a complete message.
func (r *Replayer) replayContent(s *session, out *ReplayResult) ReplayedRecipient {
	t := s.tx
	limit := s.endpoint.wire.Load().MaxMessageBytes
	_, whole := r.Past.Recorded.Get(inputSize)
	t.size = r.intInput(inputSize)
	switch {
	case t.size > limit, r.intInput(inputExceededLimit) >= limit:
		return tooLargeOutcome()
	case t.entry().IsTooLarge(max(t.size, r.intInput(inputExceededLimit)+1)):
		return ReplayedRecipient{Decision: entrySizeDecision(t.entry())}
	case !whole:
		return ReplayedRecipient{MissingInput: "the content, which was not received completely"}
	}
	noAuthor := false
	m := &StageInput{Input: s.policyVariables(mail.Address{}), Envelope: &t.envelope}
	r.addContentVariables(m.Input, &noAuthor)
	if r.mail.Subject == "" { // it may be private
		m.Input.Content.Subject = t.capturingSubject(m.Input.Content.Subject)
	}
	err := s.prioritize(t, m.Input)
	if err == nil {
		runFilters := func() error { return r.replayFilters(s, m) }
		err = s.checkMessage(t, func() error { return judgeContent(s, m, r.fromHeader, runFilters) }, nil)
	}
	if noAuthor {
		return ReplayedRecipient{MissingInput: "from"}
	}
	if err == nil {
		out.markDiscarded(t)
	}
	outcome := r.outcome(s, err)
	outcome.Reply.Text = t.recorded.readSubject.ReplaceExcerpts(outcome.Reply.Text, subjectPlaceholder)
	return outcome
}

// markDiscarded marks the accepted recipients that content rules dropped.
func (r *ReplayResult) markDiscarded(t *transaction) {
	if t.policy.Content == nil || t.recorded.lastRemovingRule == "" {
		return
	}
	remaining := make([]bool, len(r.GivenRecipients))
	for i := range t.envelope.Recipients {
		if n := GivenRecipientIndex(&t.envelope.Recipients[i]); n >= 0 {
			remaining[n] = true
		}
	}
	for i := range r.GivenRecipients {
		if n := &r.GivenRecipients[i]; n.Verdict == policy.Accept && !remaining[i] {
			n.Verdict = policy.Discard
			n.Rule = t.recorded.lastRemovingRule
		}
	}
}

// addContentVariables makes the recorded content available in f. The author fact cannot return an error, so
// *noAuthor is set if it is unavailable.
func (r *Replayer) addContentVariables(f *policy.Input, noAuthor *bool) {
	f.Content = policy.ContentOf(func() (io.Reader, error) { return r.openContent("the content, which is no longer stored") })
	f.Content.Subject = r.subject
	r.addHeaderVariables(f)
	f.Author = func() mail.Address {
		if r.mail.author == nil {
			h, err := r.fromHeader()
			a := firstAuthor(h)
			if err != nil {
				*noAuthor = true
				return a
			}
			r.mail.author = &a
		}
		return *r.mail.author
	}
}

// subject returns message.subject for mail whose rules did not record it.
func (r *Replayer) subject() (string, error) {
	// A recorded subject is cut at 256 bytes, or earlier if its encoded words were very long.
	const maxCompleteLen = 200
	recorded := r.mail.Subject
	field, stored := r.Past.Recorded.Get(inputFieldPrefix + "subject")
	switch {
	case stored && (hasEightBit([]byte(field)) || !hasEightBit([]byte(recorded))): // the field keeps only UTF-8
		return policy.DecodeSubject(strings.TrimPrefix(field, ":")), nil
	case recorded != "" && (len(recorded) <= maxCompleteLen || strings.HasSuffix(recorded, "?=")):
		return policy.DecodeSubject(recorded), nil
	}
	return policy.ContentOf(func() (io.Reader, error) { return r.openContent("message.subject") }).Subject()
}

// addHeaderVariables makes the recorded header available in f.
func (r *Replayer) addHeaderVariables(f *policy.Input) {
	f.Header = sync.OnceValues(func() (map[string]string, error) {
		h, err := r.readHeader("the complete header")
		return header.ValuesByName(h.Bytes()), err
	})
	f.HeaderField = func(name string) (string, bool, error) {
		if text, stored := r.Past.Recorded.Get(inputFieldPrefix + name); stored {
			return strings.TrimPrefix(text, ":"), text != "", nil
		}
		if subject := r.mail.Subject; name == "subject" && isVerbatimSubject(subject) {
			return strings.TrimSpace(subject), true, nil
		}
		if r.mail.Content == nil {
			return "", false, r.Past.RecordMissing("header[" + strconv.Quote(name) + "]")
		}
		all, err := f.Header()
		text, present := all[name]
		return text, present, err
	}
}

// isVerbatimSubject reports whether a recorded subject is certainly what rules saw: not truncated, decoded or
// unfolded. A subject that was decoded because of its length has more than 60 bytes.
func isVerbatimSubject(subject string) bool {
	const minCompleteLen = 60
	return subject != "" && len(subject) <= minCompleteLen && !hasEightBit([]byte(subject)) &&
		!strings.Contains(subject, "\t") && !strings.Contains(subject, "  ")
}

// openContent returns the content as the client sent it. If it is gone, what is reported as missing.
func (r *Replayer) openContent(purpose string) (io.Reader, error) {
	if r.mail.Content != nil {
		if content, err := r.mail.Content(r.intInput(inputSize)); err == nil {
			return content, nil
		}
	}
	return nil, r.Past.RecordMissing(purpose)
}

// readHeader parses the header of the stored content. If it is gone, what is reported as missing.
func (r *Replayer) readHeader(purpose string) (header.Header, error) {
	content, err := r.openContent(purpose)
	if err != nil {
		return nil, err
	}
	return header.Read(bufio.NewReader(content), maxHeaderBytes)
}

// fromHeader returns a header that contains at least the recorded From fields.
func (r *Replayer) fromHeader() (header.Header, error) {
	text, stored := r.Past.Recorded.Get(inputAuthors)
	if _, isSender := r.Past.Recorded.Get(inputAuthorIsSender); !stored && isSender {
		return header.Header{header.NewRawField("From", "<"+r.mail.Sender()+">")}, nil
	}
	if !stored {
		return r.readHeader("from")
	}
	h, err := header.Read(bufio.NewReaderSize(strings.NewReader(text), len(text)+1), maxHeaderBytes)
	return append(header.Header{}, h...), err
}

// OutboundHeader returns the header of the mail that was replayed last. If the content is gone, it returns only
// the From fields, and complete is false.
func (r *Replayer) OutboundHeader() (h header.Header, complete bool, err error) {
	missed := r.Past.LastMissing
	defer func() { r.Past.LastMissing = missed }()
	h, err = r.readHeader("the complete header")
	if err == nil {
		return h, true, nil
	}
	h, err = r.fromHeader()
	return h, false, err
}

// matchingFilters returns the filters that would receive the mail.
func (r *Replayer) matchingFilters(s *session) (chain filter.Chain, err error) {
	for _, f := range r.inspection.Filters {
		matches := false
		for i := 0; !matches && i < len(s.tx.envelope.Recipients); i++ {
			matches, err = f.If.Eval(s.policyVariables(s.tx.envelope.Recipients[i].Address))
			if err != nil && (!f.FailOpen || policy.IsNotRecorded(err)) {
				return nil, err
			}
		}
		if matches && (f.MaxSize == 0 || s.tx.size <= f.MaxSize) {
			chain = append(chain, f)
		}
	}
	return chain, nil
}

// replayFilters applies the recorded results of the filters that would receive the mail.
func (r *Replayer) replayFilters(s *session, m *StageInput) error {
	chain, err := r.matchingFilters(s)
	if err != nil {
		return s.stageFailure(stageFilters, err)
	}
	value, _ := r.Past.Recorded.Get(inputVerdict)
	// The recorded verdict holds the filter's name, its verdict and its reply, one per line.
	verdict := strings.SplitN(value, "\n", 3)
	for _, f := range chain {
		text, stored := r.Past.Recorded.Get(inputFilterPrefix + f.Name)
		if !stored || f.Filter == nil {
			return s.stageFailure(stageFilters, r.Past.RecordMissing("the result of filter "+f.Name))
		}
		score, found, _ := strings.Cut(text, " ")
		n, _ := strconv.ParseFloat(score, 64) // we formatted it
		if m.Input.Content.Filters == nil {
			m.Input.Content.Filters = map[string]policy.FilterResult{}
		}
		m.Input.Content.Filters[f.Name] = policy.FilterResult{Score: n, Found: found}
		if len(verdict) == 3 && verdict[0] == f.Name {
			return s.applyFilterVerdict(s.tx, &policy.Decision{Rule: f.Name, Verdict: policy.Verdict(verdict[1]), Reply: parseReply(verdict[2])})
		}
	}
	if len(chain) > 0 && len(verdict) == 3 && verdict[1] != string(policy.Hold) { // the later filters never ran
		return s.stageFailure(stageFilters, r.Past.RecordMissing("the results of the filters after "+verdict[0]))
	}
	return nil
}

// routerVariables returns the policy variables that routers see for the message, without a recipient.
func (r *Replayer) routerVariables(s *session) *policy.Input {
	f := s.policyVariables(mail.Address{})
	f.Fields = policy.Fields{LookupClientName: s.clientName}
	r.addHeaderVariables(f)
	f.Size = r.mail.StoredBytes
	if f.Size == 0 { // rejected mail has no stored size
		f.Size = max(s.tx.size, s.tx.declaredSize)
	}
	return f
}
