package webui

import (
	"net/http"
	"strconv"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// capturesPage offers to start a capture, and lists the existing ones.
func (s *Server) capturesPage(v *pageRequest) (page, error) {
	list, err := v.api.Call(v.Context(), api.ProcTranscriptList, struct{}{})
	if err != nil {
		return page{}, err
	}
	main := struct {
		presenter.Captures
		Seconds string
		Hidden  []field
	}{presenter.NewCapturesPage(v.clock, list), v.FormValue("seconds"), s.formToken(v)}
	main.Kind = v.FormValue("kind")
	main.Name = v.FormValue("name")
	main.Error = v.refusal
	main.AuditNote = auditNotice(v)
	return page{name: "captures", title: "SMTP transcripts", navEntry: "Transcripts", data: main}, nil
}

// startCapture starts the capture that the form describes, and redirects to its transcript.
func (s *Server) startCapture(v *pageRequest) (page, error) {
	var q api.CaptureRequest
	q.DurationSeconds, _ = strconv.Atoi(v.FormValue("seconds")) // the API rejects 0
	switch name := strings.TrimSpace(v.FormValue("name")); v.FormValue("kind") {
	case "client":
		q.Client = name
	case "login":
		q.Login = name
	case "next-hop":
		q.NextHop = name
	}
	t, err := v.api.Call(v.Context(), api.ProcTranscriptStart, q)
	if err != nil {
		return page{}, err
	}
	return page{redirectTo: presenter.TranscriptURL(t.ID)}, nil
}

// transcriptPage shows the sessions of a capture as they happen.
func (s *Server) transcriptPage(v *pageRequest) (page, error) {
	t, err := v.api.Call(v.Context(), api.ProcTranscriptShow, api.TranscriptRequest{Capture: v.PathValue("id")})
	switch {
	case isUnavailable(v, err):
		return page{}, err
	case err != nil:
		return problemPage(http.StatusNotFound, "This transcript is not available", toSentence(err.Error())), nil
	}
	data := presenter.NewTranscriptPage(v.clock, t)
	return page{name: "transcript", title: "SMTP transcript", navEntry: "Transcripts", data: data, live: t.Running || v.isLiveUpdate()}, nil
}

// stopCapture ends a capture, and redirects to its transcript.
func (s *Server) stopCapture(v *pageRequest) (page, error) {
	_, err := v.api.Call(v.Context(), api.ProcTranscriptStop, api.TranscriptRequest{Capture: v.PathValue("id")})
	return page{redirectTo: presenter.TranscriptURL(v.PathValue("id"))}, err
}
