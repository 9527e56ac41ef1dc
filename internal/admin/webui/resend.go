package webui

import (
	"cmp"
	"net/http"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
	"quorumta/mail"
)

// previewResend serves the form for resending a completed message.
func (s *Server) previewResend(v *visit) (page, error) {
	id, seen := mail.MessageID(v.PathValue("id")), openedAtField()
	show, err := v.api.Show(v.Context(), api.ShowRequest{ID: id})
	if err != nil {
		return page{}, err
	}
	if !show.CanResend() {
		return problem(http.StatusConflict, "This message cannot be resent", "It is still in the queue, or its content was not retained."), nil
	}
	acceptance := show.History[0].Acceptance // present whenever the content is retained
	to, hint := presenter.MessageOf(v.clock, id, show, false).Failure.Addresses, "The recipients for which delivery failed, one per line."
	if len(to) == 0 {
		to, hint = acceptance.To, "The original recipients, one per line. Recipients that already received the message get a duplicate."
	}
	f := form{
		Question: presenter.Of("Resend this message?"), Effect: "A new message is queued with the same content and sender. This cannot be undone.",
		To: v.URL.EscapedPath(), Back: presenter.MessageURL(string(id)), CancelLabel: "Cancel", Button: "Resend", Hidden: []field{seen},
		Facts: []presenter.Fact{{Label: "Subject", Text: presenter.Of(presenter.Untrusted(cmp.Or(acceptance.Subject, "none")))}, {Label: "From", Text: presenter.Of(presenter.Untrusted(acceptance.From))}},
		Fields: []field{
			{Name: "recipients", Label: "Recipients", Hint: hint + " You can change, add or remove addresses.", Multiline: true, Required: true, Value: strings.Join(to, "\n")},
			{Name: "why", Label: "Reason", Hint: "Other operators can read this later.", Required: true},
		},
		AuditNote: auditNotice(v),
	}
	f.Facts = append(f.Facts, resendFacts(v)...)
	return page{name: "act", title: "Resend", navEntry: "Messages", main: f}, nil
}

// resendFacts describes the latest resend of the requested message, if any.
func resendFacts(v *visit) []presenter.Fact {
	last := lastResend(v, nil)
	if last == nil {
		return nil
	}
	resent := presenter.MessageURL(last.Affected[len(last.Affected)-1])
	return []presenter.Fact{{Label: "Resent", Text: presenter.Of("by ", presenter.Untrusted(last.By), " ", v.clock.In(last.At.Time), ": ", presenter.TextLink(resent, "view the new message"))}}
}

// lastResend returns the audit record of the latest successful resend of the requested message, or nil. since
// optionally limits the search.
func lastResend(v *visit, since *api.Time) *api.AuditRecord {
	id := v.PathValue("id")
	all, err := v.api.Audit(v.Context(), api.AuditRequest{Since: since, Query: "resend " + id, Classes: []string{"mail"}})
	for i := 0; err == nil && i < len(all.Records); i++ {
		if a := &all.Records[i]; a.Error == "" && len(a.Affected) > 1 && a.Affected[0] == id {
			return a
		}
	}
	return nil
}

// submitResend resends a message and redirects to the new one. Submitting the same form twice resends it only
// once.
func (s *Server) submitResend(v *visit) (page, error) {
	q := api.ResendRequest{ID: mail.MessageID(v.PathValue("id")), To: uniqueLines(v.PostFormValue("recipients")), Reason: v.PostFormValue("why")}
	if len(q.To) == 0 || strings.TrimSpace(q.Reason) == "" {
		return problem(http.StatusBadRequest, "Recipients and a reason are required", "Go back and fill in both fields."), nil
	}
	s.resending.Lock()
	defer s.resending.Unlock()
	if seen, ok := formOpenedAt(v); ok {
		if other := lastResend(v, &api.Time{Time: seen}); other != nil {
			return problem(http.StatusConflict, "This message has already been resent", other.By+" resent it after you opened the form. Reason: "+other.Reason, "Your request was not applied. Review the change, then try again if necessary."), nil
		}
	}
	resent, err := v.api.Resend(v.Context(), q)
	if err != nil {
		return page{}, err
	}
	if len(resent.Warnings) > 0 {
		return problem(http.StatusOK, "Resent as "+string(resent.ID)+", but not to all recipients", resent.Warnings...), nil
	}
	return page{to: presenter.MessageURL(string(resent.ID))}, nil
}
