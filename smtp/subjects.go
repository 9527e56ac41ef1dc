package smtp

import (
	"bufio"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/queue/event"
)

// This file confines the subjects that Policy.RecordSubjectIf excludes to the message content.

// subjectInputs are the recorded inputs that contain the subject. Outlook repeats it in Thread-Topic.
var subjectInputs = []string{
	inputFieldPrefix + "subject", inputFieldPrefix + "thread-topic", policy.SubjectInput, policy.FieldsInput, policy.AttachedFieldsInput,
}

// minRedactedLen is the length of the shortest subject that is removed from other text. A shorter one would
// match by chance.
const minRedactedLen = 4

// subjectPlaceholder replaces a private subject in other text.
const subjectPlaceholder = "[subject]"

// capturingSubject wraps the source of message.subject, so that redactSubject knows what rules may have quoted.
func (t *transaction) capturingSubject(read func() (string, error)) func() (string, error) {
	return func() (string, error) {
		subject, err := read()
		if len(subject) >= minRedactedLen {
			t.recorded.readSubject = textutil.NewExcerptSource(subject)
		}
		return subject, err
	}
}

// captureSubject saves the subject in the first chunk for redactSubject.
func (t *transaction) captureSubject() {
	if t.policy.RecordSubjectIf != nil {
		t.recorded.subject = strings.TrimSpace(t.header.Subject())
	}
}

// recordsSubject reports whether the subject may be recorded. The condition must hold for every recipient, with
// the addresses both as the client gave them and as rewritten. If it fails, the subject is not recorded.
func (s *session) recordsSubject(t *transaction) bool {
	if t.policy.RecordSubjectIf == nil || strings.TrimSpace(t.policy.RecordSubjectIf.String()) == "true" {
		return true
	}
	if t.isAutomaticResponse() {
		return false
	}
	header := sync.OnceValues(func() (map[string]string, error) {
		if t.header.text == "" || !strings.Contains(t.policy.RecordSubjectIf.String(), "header") {
			return nil, errors.New("the header is incomplete or too long")
		}
		return header.ValuesByName([]byte(t.header.text)), nil
	})
	recipients := slices.Clone(t.recorded.givenRecipients)
	for _, r := range t.envelope.Recipients {
		recipients = append(recipients, r.Address)
	}
	for _, rcpt := range recipients {
		senders := []mail.Address{t.originalSender, t.envelope.From}
		for _, sender := range slices.Compact(senders) {
			f := s.policyVariables(rcpt)
			f.Sender = sender
			f.Size = max(f.Size, t.size)
			f.Header = header
			f.AssignApplication(s.state.rejectedApplication)
			recorded, err := t.policy.RecordSubjectIf.Eval(f)
			if err != nil { // its text may quote the header
				s.server.o.Log.Warn("keep.subjects cannot be evaluated, so the subject is not recorded", "client", s.client.IP,
					"from", t.envelope.From.String())
			}
			if err != nil || !recorded {
				return false
			}
		}
	}
	return true
}

// isAutomaticResponse reports whether the message is a bounce, a receipt or an automatic reply. It may repeat the
// subject of a message whose client, application, header and original addresses are unknown here, so the condition
// cannot tell whether that subject is private.
func (t *transaction) isAutomaticResponse() bool {
	if t.originalSender.IsNull() || strings.EqualFold(t.originalSender.Local, "mailer-daemon") {
		return true
	}
	return t.header.IsAutomaticResponse()
}

// redactSubject removes a subject that must not be recorded from text, such as a reply that quotes it. If a rule
// has read message.subject, it removes excerpts too.
func (s *session) redactSubject(text string) string {
	t := s.tx
	if t == nil {
		return text
	}
	redacted := t.recorded.readSubject.ReplaceExcerpts(text, subjectPlaceholder)
	for _, form := range []string{t.recorded.subject, header.DecodeWords(t.recorded.subject)} {
		if len(form) >= minRedactedLen {
			redacted = strings.ReplaceAll(redacted, form, subjectPlaceholder)
		}
	}
	if redacted == text || s.recordsSubject(t) {
		return text
	}
	return redacted
}

// redactError is like redactSubject for an error, which may be nil.
func (s *session) redactError(err error) error {
	if err == nil {
		return nil
	}
	if text := s.redactSubject(err.Error()); text != err.Error() {
		return errors.New(text)
	}
	return err
}

// embedSubjectChanges writes a subject that a filter or rule has changed into the content, because header edits
// and policy actions are part of the history. Only the edits above our Received header remain.
func (t *transaction) embedSubjectChanges(a *inboundStream) error {
	edits := t.header.edits
	edited := slices.ContainsFunc(edits, func(e mail.HeaderEdit) bool { return hasSubject(e.Insert) })
	if !edited && !slices.ContainsFunc(t.actions.List, t.addsSubject) {
		return nil
	}
	above, below := t.splitTopEdits(edits)
	if hasSubject(above) {
		above = ""
		below = edits
	}
	content, err := a.Content()
	if err != nil {
		return err
	}
	body := bufio.NewReader(header.ApplyEdits(&contextReader{t.trace.ctx, content}, below))
	h, err := header.Read(body, maxHeaderBytes+maxAddedBytes)
	if err != nil {
		return err
	}
	size, eightBit, err := a.Replace(t.applySubjectActions(h), io.NopCloser(body))
	if err != nil {
		return err
	}
	t.size = size
	t.recorded.size = size
	t.envelope.EightBit = t.envelope.EightBit || eightBit
	var remaining []mail.HeaderEdit
	if above != "" {
		remaining = []mail.HeaderEdit{{Insert: above}}
	}
	t.header.markReplaced()
	t.header.setEdits(remaining)
	return nil
}

// applySubjectActions returns h with the subject that rules have set, and deletes these changes from the policy
// actions. It changes nothing unless all recipients would get the same subject either way.
func (t *transaction) applySubjectActions(h header.Header) header.Header {
	var added []header.Field
	for _, x := range t.actions.List {
		for _, line := range x.Handling.Add {
			if f, ok := header.ParseField(line, t.envelope.UTF8); ok && t.repeatsSubject(line) {
				added = append(added, f)
			}
		}
	}
	isName := func(name string) bool { return strings.EqualFold(name, "Subject") }
	removed := false
	for _, x := range t.actions.List {
		removes := slices.ContainsFunc(x.Handling.Remove, isName)
		forSome := len(x.Recipients) > 0 && len(x.Recipients) < len(t.envelope.Recipients)
		byPattern := header.FieldMatcher(slices.DeleteFunc(slices.Clone(x.Handling.Remove), isName))
		if (forSome && (removes || t.addsSubject(x))) || slices.ContainsFunc(added, byPattern) {
			return h
		}
		removed = removed || removes
	}
	for i := range t.actions.List {
		x := &t.actions.List[i].Handling
		x.Add = slices.DeleteFunc(slices.Clone(x.Add), t.repeatsSubject)
		x.Remove = slices.DeleteFunc(slices.Clone(x.Remove), isName)
	}
	return append(slices.DeleteFunc(h, func(f header.Field) bool { return removed && f.Is("Subject") }), added...)
}

// addsSubject reports whether a policy action adds a field that repeats the subject.
func (t *transaction) addsSubject(x event.PolicyAction) bool {
	return slices.ContainsFunc(x.Handling.Add, t.repeatsSubject)
}

// repeatsSubject reports whether a field that a rule adds is a Subject field or quotes message.subject.
func (t *transaction) repeatsSubject(field string) bool {
	return hasSubject(field) || t.recorded.readSubject.IsQuotedIn(field)
}

// hasSubject reports whether text, which consists of header fields, has a Subject field.
func hasSubject(text string) bool {
	_, found := header.ValuesByName([]byte(text))["subject"]
	return found
}
