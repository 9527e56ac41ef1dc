package presenter

import (
	"fmt"
	"net/url"
	"strings"

	"quorumta/admin/api"
	"quorumta/telemetry/transcript"
)

// Captures is the data of the page that starts and lists captures.
type Captures struct {
	// Kind and Name are the values of the form, and Error says why they were rejected.
	Kind, Name, Error string
	AuditNote         Line
	Rows              []CaptureRow
	Missing           []string
}

// CaptureRow is one capture in the list.
type CaptureRow struct {
	Subject     Line
	Started, By string
	State       State
}

// Transcript is the data of a capture's page.
type Transcript struct {
	Headline, Status Line
	State            State
	Issues           []Issue
	// StopURL is "" once the capture has ended.
	StopURL  string
	Sessions []*TranscriptSession
}

// TranscriptSession is the dialogue of one connection.
type TranscriptSession struct {
	Title string
	Rows  []TranscriptRow
}

// TranscriptRow is one line of a dialogue, with its CSS class.
type TranscriptRow struct{ At, Class, Text string }

// captureState returns the state of a capture.
func captureState(running bool) State {
	if running {
		return "Running/accepted/The nodes are recording the matching sessions."
	}
	return "Ended/plain/Nothing more is recorded, but the transcript can still be read."
}

// TranscriptURL returns the URL of a capture's page.
func TranscriptURL(id string) string { return "/transcript/" + url.PathEscape(id) }

// captureFormURL returns the URL of the form that starts a capture, filled in.
func captureFormURL(kind, name string) string {
	return "/transcripts?kind=" + kind + "&name=" + escape(name)
}

// NewCapturesPage builds the list of captures.
func NewCapturesPage(c Clock, list *api.Captures) Captures {
	out := Captures{Missing: list.Missing}
	for _, x := range list.Captures {
		out.Rows = append(out.Rows, CaptureRow{
			Subject: NewLine(NameLink(TranscriptURL(x.ID), x.Describe())), Started: c.At(x.Started), By: x.By, State: captureState(x.Running),
		})
	}
	return out
}

// NewTranscriptPage builds a capture's page, with its lines grouped by session.
func NewTranscriptPage(c Clock, t *api.Transcript) Transcript {
	out := Transcript{Headline: NewLine("Transcript of ", Untrusted(t.Describe())), State: captureState(t.Running), Status: NewLine("The capture has ended.")}
	out.Issues = transcriptIssues(t)
	if t.Running {
		out.StopURL = TranscriptURL(t.ID) + "/stop"
		out.Status = NewLine("Capturing on ", strings.Join(t.Nodes, ", "), " until ", c.At(t.Started.Add(t.Duration())), ".")
	}
	sessions := map[string]*TranscriptSession{}
	for _, line := range t.Lines {
		key := fmt.Sprint(line.Node, "/", line.Session)
		s := sessions[key]
		if s == nil {
			sessions[key] = &TranscriptSession{Title: key + ": " + line.Text}
			out.Sessions = append(out.Sessions, sessions[key])
			continue
		}
		row := TranscriptRow{At: c.WithSeconds(line.At) + line.At.Format(".000"), Class: "by-" + string(line.Kind), Text: line.TextWithMarker()}
		if line.Kind == transcript.Server && strings.IndexAny(line.Text, "45") == 0 {
			row.Class = "negative"
		}
		s.Rows = append(s.Rows, row)
	}
	return out
}

// transcriptIssues explains why a transcript is empty or incomplete.
func transcriptIssues(t *api.Transcript) (all []Issue) {
	if len(t.OtherHops) > 0 {
		issue := Issue{Class: "deferred", Title: NewLine("Mail to ", Untrusted(t.NextHop), " goes to another server")}
		issue.Text = NewLine(". This relay sends it to ", Untrusted(strings.Join(t.OtherHops, ", ")), ", so this capture will not see it.")
		for _, host := range t.OtherHops[:min(len(t.OtherHops), maxShownNames)] {
			issue.Link = NewLine(issue.Link, TextLink(captureFormURL("next-hop", host), "Capture "+host+"…"), " ")
		}
		all = append(all, issue)
	}
	for _, reason := range t.Missing {
		all = append(all, Issue{Class: "deferred", Title: NewLine("The transcript may be incomplete"), Text: NewLine(": ", Untrusted(reason), ".")})
	}
	return all
}
