package webui

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/goroutine"
)

// An action runs once for each form. A form has a token that names the node that issued it, and whichever node
// receives the form claims it in that node's ledger first. A repetition gets the response of the first submission.

const (
	// submissionLogTimeout limits a call to the ledger of another node.
	submissionLogTimeout = 3 * time.Second
	// claimInterval is how often a repetition checks whether the first submission has finished.
	claimInterval = 50 * time.Millisecond
)

// form is the template data of a confirmation page.
type form struct {
	Question      presenter.Line
	Effect, Error string
	To, Back      string
	Facts         []presenter.Fact
	Hidden        []field
	Fields        []field
	Button        string
	Destructive   bool
	AuditNote     presenter.Line
	// Examples are the first messages that the action changes, and Gaps the reasons why it may miss others.
	Examples []presenter.SearchRow
	Gaps     []string
}

// field is a visible or hidden form field.
type field struct {
	Name, Value, Label, Hint string
	Required, Multiline      bool
	Choices                  []field
	// Checkboxes, if there are any, are the values of which the user can choose several.
	Checkboxes []checkbox
}

// checkbox is one value of a field.
type checkbox struct {
	Value   string
	Checked bool
}

// check selects the checkboxes with the given values, and clears the others.
func (f *field) check(values []string) {
	for i := range f.Checkboxes {
		f.Checkboxes[i].Checked = slices.Contains(values, f.Checkboxes[i].Value)
	}
}

// reasonField returns the field for the reason of an action.
func reasonField(required bool) field {
	need := "Optional. "
	if required {
		need = "Required. "
	}
	return field{Name: "why", Label: "Reason", Hint: need + "Other operators can read this later.", Required: required}
}

// auditNotice returns the sentence below a form that says whom the action is attributed to.
func auditNotice(v *pageRequest) presenter.Line {
	return presenter.NewLine("This action is recorded in the audit log under the name ", v.user.Name, ".")
}

// formToken returns the hidden fields that identify a new form, and say when and where it was issued.
func (s *Server) formToken(v *pageRequest) []field {
	return []field{{Name: "seen", Value: v.clock.Now.UTC().Format(time.RFC3339Nano)}, {Name: "issuer", Value: s.o.Node}, {Name: "form", Value: rand.Text()}}
}

// formPage returns the confirmation page for f. After a refused submission, it has the user's input and the cause.
func (s *Server) formPage(v *pageRequest, f form, title, navEntry string) page {
	f.Hidden = append(f.Hidden, s.formToken(v)...)
	f.Error = withoutCommands.Replace(cmp.Or(v.refusal, f.Error))
	for i := range f.Fields {
		input := &f.Fields[i]
		if v.PostForm.Has(input.Name) {
			input.Value = v.PostForm.Get(input.Name)
		}
		if v.refusal != "" {
			input.check(v.PostForm[input.Name])
		}
	}
	return page{name: "act", title: title, navEntry: navEntry, data: f}
}

// conflictError refuses a form because of what has happened since it was opened.
type conflictError string

// Error implements error.
func (e conflictError) Error() string {
	return "your request was not applied, because " + string(e) + ". Review the form, and submit it again if necessary"
}

// errNoReason refuses a form whose mandatory reason is blank.
var errNoReason = errors.New("a reason is required for the audit log")

// reasonOf returns the reason in the submitted form, or "" if it is blank.
func reasonOf(v *pageRequest) string { return strings.TrimSpace(v.PostFormValue("why")) }

// pageFunc builds the response to a request.
type pageFunc func(*pageRequest) (page, error)

// idempotentSubmit returns the handler for the submissions of the form that show serves. submit runs at most once for each form,
// and continues if the browser disconnects. It returns a redirect or a notice, or an error if it has changed nothing or
// its outcome is unknown. In the former case, the user gets the form back.
func (s *Server) idempotentSubmit(show, submit pageFunc) pageFunc {
	return func(v *pageRequest) (page, error) {
		if err := v.ParseForm(); err != nil {
			return problemPage(http.StatusBadRequest, "Cannot read the form", toSentence(err.Error())), nil
		}
		issuer, u := s.identifyForm(v)
		state, err := s.claimForm(v, issuer, u)
		switch {
		case err != nil:
			return s.redisplayForm(v, show, conflictError(issuer+" has issued this form and is not responding, so it may have been submitted before"))
		case state.Expired:
			return s.redisplayForm(v, show, conflictError("this form is outdated, and may have been submitted before"))
		case state.Differs:
			return s.redisplayForm(v, show, conflictError("this form has already been submitted with other input"))
		case state.Result != nil:
			return state.Result.page(), nil
		case !state.Granted:
			return problemPage(http.StatusServiceUnavailable, "The outcome is unknown",
				"This form has already been submitted, and its action has not finished. The audit log shows the outcome."), nil
		}
		u.Result, err = s.runForm(v, submit)
		u.Step = stepRelease
		var response page
		if err == nil {
			u.Step = stepFinish
			response = u.Result.page()
			u.Result.Notice.Secret = ""
		}
		_, _ = s.updateSubmissionLog(v, issuer, u) // if that fails, the form stays claimed
		if err != nil {
			return s.redisplayForm(v, show, err)
		}
		return response, nil
	}
}

// identifyForm returns the node whose ledger has the submitted form, and the claim for it. A button on a live page
// has no token, and is identified by its content.
func (s *Server) identifyForm(v *pageRequest) (issuer string, claim FormUpdate) {
	hash := func(text string) string {
		sum := sha256.Sum256([]byte(v.user.Name + "\x00" + v.URL.Path + "\x00" + text))
		return hex.EncodeToString(sum[:16])
	}
	claim = FormUpdate{Step: stepClaim, Digest: hash(v.PostForm.Encode())}
	claim.Key = claim.Digest
	if token := v.PostForm.Get("form"); token != "" {
		claim.Key = hash(token)
		claim.Issued, _ = formOpenedAt(v)
	}
	return cmp.Or(v.PostForm.Get("issuer"), s.o.Node), claim
}

// claimForm claims a form. If the same submission is in progress, it waits for that as long as the request may.
func (s *Server) claimForm(v *pageRequest, issuer string, claim FormUpdate) (FormState, error) {
	for {
		state, err := s.updateSubmissionLog(v, issuer, claim)
		if err != nil || state != (FormState{}) {
			return state, err
		}
		select {
		case <-v.Context().Done():
			return state, nil
		case <-time.After(claimInterval):
		}
	}
}

// updateSubmissionLog reports a step to the issuer of a form.
func (s *Server) updateSubmissionLog(v *pageRequest, issuer string, u FormUpdate) (FormState, error) {
	if issuer == s.o.Node {
		return s.UpdateForm(u), nil
	}
	ctx, cancel := s.backgroundContext(v, submissionLogTimeout)
	defer cancel()
	return s.o.UpdateForm(ctx, issuer, u)
}

// detach returns a copy of v that has its own timeout, and is not canceled with the request.
func (s *Server) detach(v *pageRequest) (*pageRequest, context.CancelFunc) {
	ctx, cancel := s.backgroundContext(v, pageTimeout)
	detached := *v
	detached.Request = v.WithContext(ctx)
	return &detached, cancel
}

// runForm calls submit. It returns an error only if nothing has changed.
func (s *Server) runForm(v *pageRequest, submit pageFunc) (*FormResult, error) {
	v, cancel := s.detach(v)
	defer cancel()
	defer s.cache.invalidate()
	var p page
	var err error
	if goroutine.CatchPanic(s.o.Log, v.URL.Path, func() { p, err = submit(v) }) != nil {
		p = problemPage(http.StatusInternalServerError, "The outcome is unknown", toSentence(errInternal.Error()))
	}
	switch {
	case errors.Is(err, api.ErrOutcomeUnknown):
		p = errorPage(v, err)
	case err != nil:
		return nil, err
	}
	main, _ := p.data.(notice) // a redirect has none
	return &FormResult{To: p.redirectTo, Notice: main, Status: p.status}, nil
}

// page returns the response as a page.
func (r *FormResult) page() page {
	return page{redirectTo: r.To, name: "done", title: r.Notice.Headline.String(), data: r.Notice, status: r.Status}
}

// redisplayForm shows a form again, with the user's input and the cause of its refusal.
func (s *Server) redisplayForm(v *pageRequest, show pageFunc, cause error) (page, error) {
	v, cancel := s.detach(v)
	defer cancel()
	v.refusal = toSentence(cause.Error())
	p, err := show(v)
	if err != nil {
		return page{}, cause
	}
	_, isConflict := errors.AsType[conflictError](cause)
	switch {
	case p.status != 0: // the form no longer exists
	case isConflict:
		p.status = http.StatusConflict
	case errors.Is(cause, api.ErrNoQuorum):
		p.status = http.StatusServiceUnavailable
	default:
		p.status = http.StatusBadRequest
	}
	return p, nil
}
