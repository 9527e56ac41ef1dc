package admin

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

// PROTOCOL 22 from an operator's point of view: the status shows where a shard stopped, the entry is skipped,
// and its message is held.
func TestSkipRecoversFromUndecodableEntry(t *testing.T) {
	h := open(t)
	id := h.submit(t, "to.example")
	shard := id.Shard()
	stopped := func() *api.Shard {
		s, err := h.client.Call(t.Context(), api.ProcClusterStatus, struct{}{})
		if err != nil {
			t.Fatal(err)
		}
		for _, sh := range s.Shards {
			if sh.ID == shard && sh.StopReason != "" {
				return &sh
			}
		}
		return nil
	}
	term, _ := h.node.Term(shard)
	if _, err := h.node.Propose(t.Context(), shard, term, append([]byte{0xff}, id...)); err == nil {
		t.Fatal("Propose(undecodable entry) succeeded, want an error")
	}
	wait(t, func() bool { return stopped() != nil })
	if s := stopped(); !s.QueuedUnknown {
		t.Errorf("the stopped replica reports %d queued messages, want an unknown number", s.Queued)
	}
	index := stopped().Applied + 1
	for _, c := range []struct {
		shard uint16
		index uint64
		words string
	}{
		{9, index, "shard 9 does not exist"},
		{shard, 0, "specify the index"},
		{shard, index + 1, "--force"},
		{shard, index - 1, "--force"},
	} {
		if _, err := h.client.Change(t.Context(), api.ProcClusterSkip, api.SkipRequest{Shard: c.shard, Index: c.index}); err == nil ||
			!strings.Contains(err.Error(), c.words) {
			t.Errorf("Skip(index %d, shard %d) = %v, want an error containing %q", c.index, c.shard, err, c.words)
		}
	}
	if _, err := h.client.Change(t.Context(), api.ProcClusterSkip, api.SkipRequest{Shard: shard, Index: index}); err != nil {
		t.Fatal(err)
	}
	wait(t, func() bool {
		show, err := h.client.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
		return err == nil && show.Message != nil && show.Message.Held
	})
	if s := stopped(); s != nil {
		t.Errorf("the shard is still stopped after Skip: %s", s.StopReason)
	}
}
