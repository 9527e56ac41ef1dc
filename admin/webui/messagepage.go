package webui

import (
	"errors"
	"net/http"
	"strconv"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/mail"
)

// messagePage shows one message's state, timeline and available actions.
func (s *Server) messagePage(v *pageRequest) (page, error) {
	id, err := mail.ParseMessageID(v.PathValue("id"))
	if err != nil {
		return problemPage(http.StatusNotFound, "Invalid queue ID", err.Error()), nil
	}
	show, err := v.api.Call(v.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
	if err != nil {
		if errors.Is(err, api.ErrNotFound) {
			return problemPage(http.StatusNotFound, "Message not found", "It may be older than the history retention period."), nil
		}
		return page{}, err
	}
	m := presenter.NewMessagePage(v.clock, id, show, v.FormValue("each") != "")
	first, _ := strconv.Atoi(v.FormValue("recipients")) // an invalid offset means the first page
	m.ListFrom(first)
	main := struct {
		presenter.Message
		Actions []presenter.Button
	}{Message: m}
	if m.Open {
		s.addRouteFacts(v, &main.Message)
	}
	if m.Open && v.canOperateOn(m.Owner) {
		main.Actions = actionButtons(v, m, show)
	}
	if show.CanResend() && v.canOperateOn(m.Owner) {
		main.Actions = []presenter.Button{{Name: "Resend…", To: presenter.MessageURL(string(id)) + "/resend"}}
	}
	if n := show.Notification; m.Open && n != nil && n.Retained && v.canOperateOn(m.Owner) {
		main.Actions = append(main.Actions, presenter.ResendFailedButton(string(id)))
	}
	if m.Failure.Unknown != "" {
		s.suggestRecipients(v, &main.Message)
	}
	title := m.Subject
	if title == "" {
		title = string(id)
	}
	return page{name: "message", title: presenter.RevealHidden(title), navEntry: "Messages", data: main, live: true}, nil
}
