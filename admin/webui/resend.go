package webui

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// previewResend serves the form for resending a completed message.
func (s *Server) previewResend(v *pageRequest) (page, error) {
	id := mail.MessageID(v.PathValue("id"))
	show, err := v.api.Show(v.Context(), api.ShowRequest{ID: id})
	if err != nil {
		return page{}, err
	}
	if !v.canOperateOn(ownerOf(show)) {
		return selectionErrorPage(v, errNotOperator)
	}
	if !show.CanResend() {
		return problemPage(http.StatusConflict, "This message cannot be resent", "It is still in the queue, or its content was not retained."), nil
	}
	acceptance := show.History[0].Acceptance // present whenever the content is retained
	to, hint := presenter.SuggestResend(show)
	f := form{
		Question: presenter.NewLine("Resend this message?"), Effect: "A new message is queued with the same content and sender. This cannot be undone.",
		To: v.URL.EscapedPath(), Back: presenter.MessageURL(string(id)), Button: "Resend",
		Facts: []presenter.Fact{{Label: "Subject", Text: presenter.NewLine(presenter.Untrusted(cmp.Or(acceptance.Subject, "none")))}, {Label: "From", Text: presenter.NewLine(presenter.Untrusted(acceptance.From))}},
		Fields: []field{
			{Name: "recipients", Label: "Recipients", Hint: hint + " You can change, add or remove addresses.", Multiline: true, Required: true, Value: strings.Join(to, "\n")},
			reasonField(true),
		},
		AuditNote: auditNotice(v),
	}
	for i := range show.Resends {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Already resent", Text: presenter.DescribeResend(v.clock, &show.Resends[i])})
	}
	if len(show.Resends) > 0 {
		f.Question = presenter.NewLine("This message has already been resent. Resend it again?")
		f.Button = "Resend again"
	}
	return s.formPage(v, f, "Resend", "Messages"), nil
}

// submitResend resends a message and redirects to the new one, unless it has been resent since the form was opened.
func (s *Server) submitResend(v *pageRequest) (page, error) {
	q := api.ResendRequest{ID: mail.MessageID(v.PathValue("id")), To: uniqueLines(v.PostFormValue("recipients")), Reason: reasonOf(v)}
	switch {
	case len(q.To) == 0:
		return page{}, errors.New("at least one recipient is required")
	case q.Reason == "":
		return page{}, errNoReason
	}
	s.resendMu.Lock()
	defer s.resendMu.Unlock()
	if openedAt, ok := formOpenedAt(v); ok {
		show, err := v.api.Show(api.WithoutAudit(v.Context()), api.ShowRequest{ID: q.ID})
		if err != nil {
			return page{}, err
		}
		if n := len(show.Resends); n > 0 && !show.Resends[n-1].At.Before(openedAt.Truncate(time.Millisecond)) {
			other := &show.Resends[n-1]
			return page{}, conflictError(other.By + " resent the message after you opened the form (" + other.Reason + ")")
		}
	}
	resent, err := v.api.Resend(v.Context(), q)
	if err != nil {
		return page{}, err
	}
	if len(resent.Warnings) > 0 {
		return problemPage(http.StatusOK, "Resent as "+string(resent.ID)+", but not to all recipients", resent.Warnings...), nil
	}
	return page{redirectTo: presenter.MessageURL(string(resent.ID))}, nil
}
