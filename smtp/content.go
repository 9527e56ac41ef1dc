package smtp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/security/authresults"
)

// inspectContent runs header completion, filters and content rules, in that order, on a fully received
// message. It leaves their edits in t.header.
func (s *session) inspectContent(t *transaction, a *inboundStream) error {
	edited := s.submission != nil || len(t.header.edits) > 0 || s.awaitsCompletion(t)
	entry := t.entry()
	checksAuthors := s.client.Login != "" || entry.RestrictsSenders()
	if t.policy.Content == nil && a.Filters == nil && t.senderAuth == nil && !edited && !checksAuthors && len(t.policy.Inspection.StoredFields) == 0 {
		return nil // nothing inspects the content
	}
	defer s.cancelOnDisconnect(t)()
	m := &StageInput{Input: s.policyVariables(mail.Address{}), Envelope: &t.envelope, upload: a, ctx: t.trace.ctx, header: &t.header}
	defer s.recordHeaderInputs(t, m)
	if err := s.completeHeaderLate(t, m); err != nil {
		return err
	}
	readError := s.addContentVariables(t, m)
	if err := judgeContent(s, m, m.Header, func() error { return s.finishFilters(t, a, m) }); err != nil {
		return err
	}
	err := readError()
	if err == nil {
		err = s.addAuthResults(t, m)
	}
	if err == nil {
		err = context.Cause(t.trace.ctx)
	}
	if err != nil {
		return s.stageFailure(stageContent, err)
	}
	return nil
}

// judgeContent checks the authors and the application's entry, and runs the filters and the content rules. A replay passes
// the recorded From header and the recorded results of the filters.
func judgeContent(s *session, m *StageInput, readHeader func() (header.Header, error), runFilters func() error) error {
	t := s.tx
	entry := t.entry()
	if err := s.authorizeAuthors(readHeader); err != nil {
		return err
	}
	if err := s.checkEntryMessage(t, readHeader); err != nil {
		return err
	}
	if err := runFilters(); err != nil {
		return err
	}
	if err := s.runContentStage(t, m); err != nil {
		return err
	}
	if entry == nil { // a content rule may have assigned a declared name
		return s.checkEntryMessage(t, readHeader)
	}
	return nil
}

// cancelOnDisconnect cancels all work on the message soon after the client disconnects, until end is called.
func (s *session) cancelOnDisconnect(t *transaction) (end func()) {
	ctx := t.trace.ctx
	parent, cancel := context.WithCancel(ctx)
	t.cancels = append(t.cancels, cancel)
	watchCtx, stop := s.conn.WatchDisconnect(parent)
	t.trace.ctx = watchCtx
	previousCtx := t.lookups.SetContext(watchCtx)
	return func() {
		stop()
		t.trace.ctx = ctx
		t.lookups.SetContext(previousCtx)
	}
}

// addContentVariables adds lazily computed policy variables about the content to m.Facts. The returned function
// gives the header error, if any, that made the author fact empty.
func (s *session) addContentVariables(t *transaction, m *StageInput) (readError func() error) {
	f := m.Input
	readErr := error(nil)
	f.Header = sync.OnceValues(func() (map[string]string, error) {
		h, err := m.Header()
		return header.ValuesByName(h.Bytes()), err
	})
	f.Author = sync.OnceValue(func() mail.Address {
		h, err := m.Header()
		readErr = err
		if err != nil {
			return mail.Address{}
		}
		return firstAuthor(h)
	})
	f.Content = policy.ContentOf(m.Content)
	if t.policy.RecordSubjectIf != nil {
		f.Content.Subject = t.capturingSubject(f.Content.Subject)
	}
	if len(t.header.edits) > 0 { // completing the header repairs its addresses
		f.Content.ValidAddresses = func() (bool, error) { return policy.ContentOf(m.originalContent).ValidAddresses() }
	}
	if v := t.senderAuth; v != nil {
		v.SetContent(t.trace.ctx, m.originalContent)
		f.Content.SPF = func() (string, error) { return v.SPF(t.trace.ctx), nil }
		f.Content.DKIM = v.DKIMDomains
		f.Content.DMARC = v.DMARC
		f.Content.DMARCPolicy = v.DMARCPolicy
	}
	return func() error { return readErr }
}

// runContentStage runs the content stage and applies its decision to the transaction.
func (s *session) runContentStage(t *transaction, m *StageInput) error {
	if t.policy.Content == nil {
		return nil
	}
	m.Input.Size = t.size
	m.Input.Recipients = len(t.envelope.Recipients)
	m.actions = t.actions.List
	d, rejected := s.runStage(stageContent, t.policy.Content, m)
	if rejected != nil {
		return rejected
	}
	if err := s.applyContentDecision(t, &d); err != nil {
		return err
	}
	if d.Header == nil {
		return nil
	}
	h, err := m.Header()
	if err == nil {
		h, err = header.NormalizeAdded(h, d.Header, t.envelope.UTF8)
	}
	if err == nil {
		err = s.rewriteHeader(m, h)
	}
	if err != nil {
		return s.stageFailure(stageContent, err)
	}
	return nil
}

// applyContentDecision records the content stage's decision about the message and its recipients in t. It
// returns errDiscarded if the message is discarded.
func (s *session) applyContentDecision(t *transaction, d *Decision) error {
	t.assignApplication(d)
	if d.Rule != "" {
		t.addRule(d.Rule)
	}
	for _, effect := range d.Effects {
		t.actions.List = append(t.actions.List, event.PolicyAction{Rule: effect.Rule, Handling: effect.Handling})
	}
	if result := d.ContentResult; result != nil {
		t.archives = append(t.archives, result.Archives...)
		for _, rule := range result.CopyRules {
			t.addCopyRule(rule)
		}
		for _, rule := range result.Rules {
			t.addRule(rule)
		}
		for _, removed := range result.Discarded {
			t.discards.drop(removed.Rcpt, removed.Rule)
		}
		if d.Verdict != policy.Discard { // otherwise one log line lists them all
			for _, removed := range result.Discarded {
				s.logDiscardedRecipient(removed.Rcpt, removed.Rule)
				t.recorded.lastRemovingRule = removed.Rule
			}
			t.envelope.Recipients = result.Message.Recipients
			t.actions.List = result.Message.PolicyActions
		}
	}
	switch d.Verdict {
	case policy.Discard:
		t.discards.rule = d.Rule
		return errDiscarded
	case policy.Hold:
		t.actions.List = append(t.actions.List, event.PolicyAction{Rule: d.Rule, Hold: true})
	}
	return nil
}

// addAuthResults adds the sender authentication results to the header if they were requested. It always
// removes inbound results that claim to be ours.
func (s *session) addAuthResults(t *transaction, m *StageInput) error {
	if t.senderAuth == nil {
		return nil
	}
	wanted, err := t.policy.Inspection.AddAuthResultsIf.Eval(m.Input)
	if err != nil {
		return err
	}
	h, err := m.Header()
	if err != nil {
		return err
	}
	if wanted || t.senderAuth.HasResults() {
		r, err := t.senderAuth.Results()
		if err != nil {
			return err
		}
		return s.rewriteHeader(m, r.Stamp(h))
	}
	original := len(h)
	h = slices.DeleteFunc(h, func(f header.Field) bool { return authresults.IsForged(f, s.server.o.Hostname) })
	if len(h) == original {
		return nil
	}
	return s.rewriteHeader(m, h)
}

// rewriteHeader records in m the edits that turn the client's header into to.
func (s *session) rewriteHeader(m *StageInput, to header.Header) error {
	from, err := m.originalHeader()
	if err != nil {
		return err
	}
	edits, err := s.diffHeader(from, to)
	if err == nil {
		m.header.setEdits(edits)
	}
	return err
}

// splitTopEdits separates the fields that go above our Received header from the remaining edits.
func (t *transaction) splitTopEdits(edits []mail.HeaderEdit) (fieldsAbove string, rest []mail.HeaderEdit) {
	if t.fieldsAboveReceived == "" || len(edits) == 0 || edits[0].Offset > 0 || !strings.HasPrefix(edits[0].Insert, t.fieldsAboveReceived) {
		return "", edits
	}
	rest = slices.Clone(edits)
	rest[0].Insert = rest[0].Insert[len(t.fieldsAboveReceived):]
	if rest[0].Insert == "" && rest[0].RemoveLength == 0 {
		rest = rest[1:]
	}
	return t.fieldsAboveReceived, rest
}

// diffHeader returns the edits that turn from into to. It fails if they exceed the limits.
func (s *session) diffHeader(from, to header.Header) ([]mail.HeaderEdit, error) {
	e := &s.tx.envelope
	edits := header.Diff(from, to)
	if len(edits) == 0 {
		return nil, nil
	}
	if len(edits) > maxEdits {
		return nil, fmt.Errorf("%w: editing it would take %d changes, but the limit is %d", header.ErrTooLong, len(edits), maxEdits)
	}
	added := 0
	for _, x := range edits {
		added += len(x.Insert)
		e.EightBit = e.EightBit || hasEightBit([]byte(x.Insert))
	}
	if added > maxAddedBytes {
		return nil, fmt.Errorf("cannot add %d bytes to the header; the limit is %d", added, maxAddedBytes)
	}
	return edits, nil
}
