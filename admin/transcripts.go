package admin

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/telemetry/transcript"
)

// Transcripts returns the recorder to which the node's SMTP server and client describe their sessions.
func (s *Server) Transcripts() *transcript.Recorder { return &s.transcripts }

// newCaptureCluster returns the nodes that take part in captures. Witnesses have no sessions.
func (s *Server) newCaptureCluster() captureCluster {
	c := captureCluster{Alive: map[string]bool{}, Call: s.node.Call}
	members := s.node.Map()
	for _, n := range s.node.Nodes() {
		if member, _ := members.Member(n.Name); !member.Witness {
			c.Alive[n.Name] = n.Alive || n.Name == s.node.Name()
		}
	}
	return c
}

// startCapture starts a capture on all nodes.
func (s *Server) startCapture(ctx context.Context, q *api.CaptureRequest) (*api.Transcript, error) {
	const idLength = 10
	c := transcript.Capture{
		ID: strings.ToLower(rand.Text()[:idLength]), Selector: q.Selector, By: actorName(ctx, q.By), Started: time.Now().UTC(), Seconds: q.DurationSeconds,
	}
	c.Login = mail.FoldLogin(c.Login)
	if err := c.Validate(); err != nil {
		return nil, invalidArgumentf("%v", err)
	}
	if c.Seconds < 1 || c.Seconds > int(transcript.MaxDuration.Seconds()) {
		return nil, invalidArgumentf("the duration of a capture must be between one second and one hour")
	}
	return transcriptResponse(s.newCaptureCluster().Start(ctx, c))
}

// showTranscript returns the lines of a capture from all nodes.
func (s *Server) showTranscript(ctx context.Context, q *api.TranscriptRequest) (*api.Transcript, error) {
	return transcriptResponse(s.newCaptureCluster().Read(ctx, *q))
}

// stopCapture ends a capture on all nodes.
func (s *Server) stopCapture(ctx context.Context, q *api.TranscriptRequest) (*api.Transcript, error) {
	return transcriptResponse(s.newCaptureCluster().Stop(ctx, *q))
}

// listCaptures returns the captures of all nodes.
func (s *Server) listCaptures(ctx context.Context, _ *struct{}) (*api.Captures, error) {
	return s.newCaptureCluster().List(ctx), nil
}

// transcriptResponse gives the error of a capture its Connect code.
func transcriptResponse(t *api.Transcript, err error) (*api.Transcript, error) {
	if err != nil {
		return nil, failedPreconditionf("%v", err)
	}
	return t, nil
}
