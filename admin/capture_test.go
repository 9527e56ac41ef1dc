package admin

import (
	"context"
	"errors"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/internal/rpc"
	"quorumta/telemetry/transcript"
)

// Each line arrives once although a node is unreachable for a while, and every node without a part is named.
func TestCaptureAcrossUnequalNodes(t *testing.T) {
	recorders := map[string]*transcript.Recorder{"n1": {}, "n2": {}}
	c := captureCluster{Alive: map[string]bool{"n1": true, "n2": true, "slow": true}}
	c.Call = func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
		if recorders[node] == nil {
			return nil, errors.New("timeout")
		}
		handlers := rpc.Handlers{}
		registerCaptureRPCs(handlers, node, recorders[node])
		return handlers[method](ctx, "n1", request)
	}
	part, err := c.Start(t.Context(), transcript.Capture{ID: "a", NextHop: "hop", Seconds: 600})
	if err != nil {
		t.Fatal(err)
	}
	expect := func(lines int, missing string) {
		t.Helper()
		for _, r := range recorders {
			r.Open(transcript.Peer{Host: "hop"}).Add(transcript.Server, "220")
		}
		part, err = c.Read(t.Context(), api.TranscriptRequest{Capture: "a", Cursor: part.Cursor})
		if err != nil || !part.Running || len(part.Lines) != lines || !strings.HasPrefix(strings.Join(part.Missing, ";"), missing) {
			t.Fatalf("Read() = %+v, %v, want %d lines and the warning %q", part, err, lines, missing)
		}
	}
	expect(4, "slow: timeout")
	c.Alive["n2"] = false
	expect(2, "n2: the node is down")
	c.Alive["n2"] = true
	expect(6, "slow:")
	recorders["n1"] = &transcript.Recorder{}
	expect(2, "n1: the node does not have")
	if stopped, err := c.Stop(t.Context(), api.TranscriptRequest{Capture: "a"}); err != nil || stopped.Running || len(stopped.Lines) != 8 {
		t.Errorf("Stop() = %+v, %v, want the 8 lines of n2", stopped, err)
	}
	if _, err := c.Read(t.Context(), api.TranscriptRequest{Capture: "b"}); err == nil {
		t.Error("Read() of an unknown capture succeeded")
	}
}
