package api

import (
	"strings"

	"quorumta/telemetry/transcript"
)

// The procedures for SMTP transcripts.
const (
	ProcTranscriptStart Procedure[CaptureRequest, Transcript]    = "TranscriptStart"
	ProcTranscriptShow  Procedure[TranscriptRequest, Transcript] = "TranscriptShow"
	ProcTranscriptStop  Procedure[TranscriptRequest, Transcript] = "TranscriptStop"
	ProcTranscriptList  Procedure[struct{}, Captures]            = "TranscriptList"
)

// CaptureRequest starts a capture of SMTP dialogues on all nodes. It succeeds if any node has started it.
type CaptureRequest struct {
	transcript.Selector
	// DurationSeconds is how long the capture runs, at most an hour.
	DurationSeconds int    `json:"life_seconds"`
	By              string `json:"by,omitempty"`
}

// TranscriptRequest names a capture.
type TranscriptRequest struct {
	Capture string `json:"capture"`
	// Cursor, from an earlier response, omits the lines up to that response.
	Cursor map[string]int `json:"cursor,omitempty"`
}

// CaptureStatus describes a capture. It is running if any node that has responded still records it.
type CaptureStatus struct {
	transcript.Capture
	Running bool `json:"running"`
}

// Transcript holds the lines of a capture, in the order of their times.
type Transcript struct {
	CaptureStatus
	// Nodes lists the nodes that have the capture, and Missing the reasons why sessions may be missing.
	Nodes   []string         `json:"nodes"`
	Missing []string         `json:"missing,omitempty"`
	Lines   []TranscriptLine `json:"lines"`
	Cursor  map[string]int   `json:"cursor"`
	// OtherHops is set if a capture without lines names a recipient domain in place of a next hop. It lists the hosts that
	// the domain's mail goes to. Only a response to a request without a cursor has it.
	OtherHops []string `json:"other_hops,omitempty"`
}

// Hint explains OtherHops, or returns "" if there are none.
func (t *Transcript) Hint() string {
	if len(t.OtherHops) == 0 {
		return ""
	}
	return "mail to " + t.NextHop + " is sent to " + strings.Join(t.OtherHops, ", ") + ", so this capture will not see it; capture that next hop instead"
}

// TranscriptLine is a line that a node has recorded.
type TranscriptLine struct {
	Node string `json:"node"`
	transcript.Line
}

// Captures lists the captures that can be read, newest first. Missing describes the nodes that did not respond.
type Captures struct {
	Captures []CaptureStatus `json:"captures"`
	Missing  []string        `json:"missing,omitempty"`
}
