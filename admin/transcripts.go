package admin

import (
	"context"
	"crypto/rand"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/internal/netutil"
	"quorumta/mail"
	"quorumta/telemetry/transcript"
)

// captureManager starts, reads and stops the SMTP captures of all nodes.
type captureManager struct {
	node         *cluster.Node
	destinations *Destinations
}

// newCaptureManager returns a captureManager, and registers the RPCs through which all nodes reach this one's recorder.
func newCaptureManager(node *cluster.Node, recorder *transcript.Recorder, destinations *Destinations) *captureManager {
	registerCaptureRPCs(node, node.Name(), recorder)
	return &captureManager{node: node, destinations: destinations}
}

// newCaptureCluster returns the nodes that take part in captures. Witnesses have no sessions.
func (s *captureManager) newCaptureCluster() captureCluster {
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
func (s *captureManager) startCapture(ctx context.Context, q *api.CaptureRequest) (*api.Transcript, error) {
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
	t, err := transcriptResponse(s.newCaptureCluster().Start(ctx, c))
	if err == nil {
		s.addOtherHops(ctx, t)
	}
	return t, err
}

// showTranscript returns the lines of a capture from all nodes.
func (s *captureManager) showTranscript(ctx context.Context, q *api.TranscriptRequest) (*api.Transcript, error) {
	t, err := transcriptResponse(s.newCaptureCluster().Read(ctx, *q))
	if err == nil && len(q.Cursor) == 0 {
		s.addOtherHops(ctx, t)
	}
	return t, err
}

// addOtherHops sets t.OtherHops.
func (s *captureManager) addOtherHops(ctx context.Context, t *api.Transcript) {
	if len(t.Lines) > 0 || t.NextHop == "" {
		return
	}
	if _, err := netip.ParseAddr(t.NextHop); err == nil || strings.ContainsAny(t.NextHop, "*:/[") {
		return // cannot be a domain
	}
	ctx, cancel := context.WithTimeout(ctx, hostLookupTimeout)
	defer cancel()
	hops := s.destinations.sites.NextHopsOf(ctx, t.NextHop)
	isCaptured := func(hop string) bool { return netutil.NextHopHasHost(hop, t.NextHop) }
	if slices.ContainsFunc(hops, isCaptured) || s.destinations.isKnownSite(ctx, t.NextHop) {
		return
	}
	for _, hop := range hops {
		t.OtherHops = append(t.OtherHops, netutil.NextHopHosts(hop)...)
	}
}

// stopCapture ends a capture on all nodes.
func (s *captureManager) stopCapture(ctx context.Context, q *api.TranscriptRequest) (*api.Transcript, error) {
	return transcriptResponse(s.newCaptureCluster().Stop(ctx, *q))
}

// listCaptures returns the captures of all nodes.
func (s *captureManager) listCaptures(ctx context.Context, _ *struct{}) (*api.Captures, error) {
	return s.newCaptureCluster().List(ctx), nil
}

// transcriptResponse gives the error of a capture its Connect code.
func transcriptResponse(t *api.Transcript, err error) (*api.Transcript, error) {
	if err != nil {
		return nil, failedPreconditionf("%v", err)
	}
	return t, nil
}
