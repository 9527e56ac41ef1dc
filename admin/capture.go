package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/rpc"
	"quorumta/telemetry/transcript"
)

const (
	callCaptureStart rpc.Method[transcript.Capture, transcript.Snapshot]    = "transcript.start"
	callCaptureRead  rpc.Method[api.TranscriptRequest, transcript.Snapshot] = "transcript.read"
	callCaptureStop  rpc.Method[api.TranscriptRequest, transcript.Snapshot] = "transcript.stop"
	callCaptureList  rpc.Method[struct{}, []transcript.Snapshot]            = "transcript.list"

	captureCallTimeout = 3 * time.Second
)

// registerCaptureRPCs registers the RPCs that give access to the recorder of the named node.
func registerCaptureRPCs(registry rpc.Registry, node string, r *transcript.Recorder) {
	callCaptureStart.Handle(registry, func(_ context.Context, c transcript.Capture) (transcript.Snapshot, error) {
		err := r.Start(c)
		return r.Read(c.ID, 0), err
	})
	callCaptureRead.Handle(registry, func(_ context.Context, q api.TranscriptRequest) (transcript.Snapshot, error) {
		return r.Read(q.Capture, q.Cursor[node]), nil
	})
	callCaptureStop.Handle(registry, func(_ context.Context, q api.TranscriptRequest) (transcript.Snapshot, error) {
		r.Stop(q.Capture)
		return r.Read(q.Capture, q.Cursor[node]), nil
	})
	callCaptureList.Handle(registry, func(context.Context, struct{}) ([]transcript.Snapshot, error) { return r.List(), nil })
}

// captureCluster is the set of nodes that handle mail.
//
// Each node keeps its own lines and ends its part of a capture by itself, so a capture needs neither a quorum nor
// the node that started it.
type captureCluster struct {
	// Alive maps the name of each node to whether it is worth calling.
	Alive map[string]bool
	Call  rpc.Transport
}

// Start starts a capture. It fails only if no node has confirmed it.
func (c captureCluster) Start(ctx context.Context, q transcript.Capture) (*api.Transcript, error) {
	t := mergeTranscripts(callCaptureNodes(ctx, c, callCaptureStart, q), nil)
	if len(t.Nodes) == 0 {
		return nil, fmt.Errorf("cannot start the capture: %s", strings.Join(t.Missing, "; "))
	}
	return t, nil
}

// Read returns the lines of a capture.
func (c captureCluster) Read(ctx context.Context, q api.TranscriptRequest) (*api.Transcript, error) {
	return requireTranscriptFound(mergeTranscripts(callCaptureNodes(ctx, c, callCaptureRead, q), q.Cursor))
}

// Stop is like Read, but first ends the capture.
func (c captureCluster) Stop(ctx context.Context, q api.TranscriptRequest) (*api.Transcript, error) {
	return requireTranscriptFound(mergeTranscripts(callCaptureNodes(ctx, c, callCaptureStop, q), q.Cursor))
}

// List returns the captures that any node has.
func (c captureCluster) List(ctx context.Context) *api.Captures {
	out := &api.Captures{Captures: []api.CaptureStatus{}}
	byID := map[string]api.CaptureStatus{}
	for _, r := range callCaptureNodes(ctx, c, callCaptureList, struct{}{}) {
		if r.Err != nil {
			out.Missing = append(out.Missing, r.Node+": "+r.Err.Error())
		}
		for _, s := range r.Response {
			byID[s.ID] = api.CaptureStatus{Capture: s.Capture, Running: byID[s.ID].Running || s.State == transcript.Running}
		}
	}
	out.Captures = slices.AppendSeq(out.Captures, maps.Values(byID))
	slices.SortFunc(out.Captures, func(a, b api.CaptureStatus) int { return b.Started.Compare(a.Started) })
	return out
}

// callCaptureNodes calls every node, without waiting for those that are known to be down.
func callCaptureNodes[Q, A any](ctx context.Context, c captureCluster, method rpc.Method[Q, A], q Q) []rpc.Result[A] {
	send := func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
		if !c.Alive[node] {
			return nil, errors.New("the node is down")
		}
		return c.Call(ctx, node, method, request)
	}
	return method.CallAll(ctx, send, slices.Sorted(maps.Keys(c.Alive)), captureCallTimeout, q)
}

// mergeTranscripts combines the nodes' parts of a capture, which follow the cursor.
func mergeTranscripts(results []rpc.Result[transcript.Snapshot], cursor map[string]int) *api.Transcript {
	t := &api.Transcript{Lines: []api.TranscriptLine{}, Cursor: map[string]int{}}
	for _, r := range results {
		part := &r.Response
		t.Cursor[r.Node] = cursor[r.Node] + len(part.Lines)
		switch {
		case r.Err != nil:
			t.Missing = append(t.Missing, r.Node+": "+r.Err.Error())
			continue
		case part.ID == "":
			t.Missing = append(t.Missing, r.Node+": the node does not have this capture")
			continue
		case part.State == transcript.Full:
			t.Missing = append(t.Missing, r.Node+": the capture reached its size limit and has ended there")
		}
		t.Capture = part.Capture
		t.Running = t.Running || part.State == transcript.Running
		t.Nodes = append(t.Nodes, r.Node)
		for _, line := range part.Lines {
			t.Lines = append(t.Lines, api.TranscriptLine{Node: r.Node, Line: line})
		}
	}
	slices.SortStableFunc(t.Lines, func(a, b api.TranscriptLine) int { return a.At.Compare(b.At) })
	return t
}

// requireTranscriptFound returns t, or an error if no node has contributed to it.
func requireTranscriptFound(t *api.Transcript) (*api.Transcript, error) {
	if len(t.Nodes) == 0 {
		return nil, fmt.Errorf("cannot find the capture; a node deletes it when it restarts, and %.0f minutes after its time is up (%s)",
			transcript.Retention.Minutes(), strings.Join(t.Missing, "; "))
	}
	return t, nil
}
