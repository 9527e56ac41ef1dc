package webui

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// previewResend serves the form for resending a completed message.
func (s *Server) previewResend(v *pageRequest) (page, error) {
	id := mail.MessageID(v.PathValue("id"))
	show, err := v.api.Call(v.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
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
	to := presenter.SuggestResend(show)
	if len(to) > api.MaxResendRecipients {
		return page{redirectTo: "/retained/resend-failed?q=" + string(id)}, nil
	}
	preview, _ := dryRunResend(v, id, to, show) // resendField leaves out the recipients that are refused
	recipients, cause := resendField(v, id, show, to, preview)
	f := form{
		Question: presenter.NewLine("Resend this message?"), Effect: "A new message is queued with the same content and sender. This cannot be undone.",
		To: v.URL.EscapedPath(), Back: presenter.MessageURL(string(id)), Button: "Resend",
		Facts: []presenter.Fact{
			{Label: "Subject", Text: presenter.NewLine(presenter.Untrusted(cmp.Or(acceptance.Subject, "none")))},
			{Label: "From", Text: presenter.NewLine(presenter.Untrusted(acceptance.From))},
		},
		Fields:    []field{recipients, reasonField(true)},
		AuditNote: auditNotice(v),
	}
	for i := range preview.Earlier {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Already resent", Text: presenter.DescribeResend(v.clock, &preview.Earlier[i])})
	}
	if len(preview.Earlier) > 0 {
		f.Question = presenter.NewLine("This message has already been resent. Resend it again?")
		f.Button = "Resend again"
	}
	for _, text := range preview.Warnings {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Note", Text: presenter.NewLine(presenter.DiagnosticText(withoutCommands.Replace(text)))})
	}
	if cause != nil {
		f.Facts = append(f.Facts, presenter.Fact{Label: "Left out", Text: presenter.NewLine(presenter.DiagnosticText(withoutCommands.Replace(cause.Error())))})
	}
	if !recipients.Multiline && len(recipients.Checkboxes) == 0 {
		f.Question = presenter.NewLine("You cannot resend this message")
		f.Effect = "It cannot be sent to any of its recipients again." + noNewRecipientsHint
		f.Button = ""
		f.Fields = nil
	}
	return s.formPage(v, f, "Resend", "Messages"), nil
}

// maxCheckedRecipients is the number of recipients that get a dry run each if a resend to all of them is refused.
const maxCheckedRecipients = 50

// resendField returns the field for the recipients of a resend, with only those that it would accept. failed lists the
// recipients that still lack the message, and preview is the dry run for them. cause is why others were left out.
func resendField(v *pageRequest, id mail.MessageID, show *api.ShowResponse, failed []string, preview *api.ResendResponse) (f field, cause error) {
	hint := "The recipients that have not received the message."
	suggested := failed
	switch {
	case len(failed) > 0:
	case len(preview.Earlier) > 0:
		hint = "The message has already been resent, so its recipients may get a duplicate."
	default:
		suggested = preview.To
		hint = "The message’s recipients. Those that already received it get a duplicate."
	}
	dryRun := func(to ...string) error {
		_, err := dryRunResend(v, id, to, show)
		return err
	}
	accepted := func(addresses []string) []string {
		if len(addresses) == 0 {
			return nil
		}
		all, err := dryRunResend(v, id, addresses, show)
		if isUnavailable(v, err) || (err == nil && len(all.Warnings) == 0) {
			return addresses
		}
		cause = err
		if err == nil {
			return all.To
		}
		addresses = slices.Clone(addresses[:min(len(addresses), maxCheckedRecipients)])
		return slices.DeleteFunc(addresses, func(address string) bool { return dryRun(address) != nil })
	}
	if mayAddRecipients(v, show, func(address string) error { return dryRun(address) }) {
		f = recipientsField(hint, accepted(suggested))
		return f, cause
	}
	own := uniqueLines(strings.Join(slices.Concat(suggested, show.History[0].Acceptance.To), "\n"))
	f = recipientCheckboxes(hint, accepted(own[:min(len(own), api.MaxResendRecipients)]))
	f.check(suggested)
	return f, cause
}

// dryRunResend predicts a resend of the shown message. Earlier also has the resends of related messages, and is valid
// even if there is an error.
func dryRunResend(v *pageRequest, id mail.MessageID, to []string, show *api.ShowResponse) (*api.ResendResponse, error) {
	preview, err := v.api.Call(api.WithoutAudit(v.Context()), api.ProcQueueResend, api.ResendRequest{ID: id, To: to, DryRun: true})
	if err != nil {
		preview = new(api.ResendResponse)
	}
	if len(preview.Earlier) == 0 {
		preview.Earlier = show.Resends
	}
	return preview, err
}

// submitResend resends a message and redirects to the new one, unless it has been resent since the form was opened.
func (s *Server) submitResend(v *pageRequest) (page, error) {
	q := api.ResendRequest{ID: mail.MessageID(v.PathValue("id")), To: enteredRecipients(v.PostForm), Reason: reasonOf(v)}
	switch {
	case len(q.To) == 0:
		return page{}, errors.New("at least one recipient is required")
	case q.Reason == "":
		return page{}, errNoReason
	}
	s.resendMu.Lock()
	defer s.resendMu.Unlock()
	if openedAt, ok := formOpenedAt(v); ok {
		show, err := v.api.Call(api.WithoutAudit(v.Context()), api.ProcQueueShow, api.ShowRequest{ID: q.ID})
		if err != nil {
			return page{}, err
		}
		preview, _ := dryRunResend(v, q.ID, q.To, show) // the resend reports the error
		earlier := preview.Earlier
		if n := len(earlier); n > 0 && !earlier[n-1].At.Before(openedAt.Truncate(time.Millisecond)) {
			other := &earlier[n-1]
			return page{}, conflictError(other.By + " resent the message after you opened the form (" + other.Reason + ")")
		}
	}
	resent, err := v.api.Call(v.Context(), api.ProcQueueResend, q)
	if err != nil {
		return page{}, err
	}
	to := presenter.MessageURL(string(resent.ID))
	if len(resent.Warnings) == 0 {
		return page{redirectTo: to}, nil
	}
	done := notice{
		Headline: presenter.NewLine("Resent, but not to all recipients"), Actions: []presenter.Button{{Name: "View the new message", To: to, Main: true}},
	}
	for _, text := range resent.Warnings {
		done.Notes = append(done.Notes, presenter.NewLine(presenter.DiagnosticText(toSentence(withoutCommands.Replace(text)))))
	}
	return page{data: done}, nil
}
