package group

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/test/sim"
)

// skippingMachine stores the data of a skipped entry under the key "held".
type skippingMachine struct{ testMachine }

func (*skippingMachine) Skipped(view View, batch Batch, e Entry) []Result {
	if string(e.Data) == "panic twice" {
		panic("again")
	}
	batch.Set([]byte("held"), e.Data)
	return []Result{77}
}

// runWithSkipper starts the replicas with machines that can skip the entry at the index in skip.
func runWithSkipper(t *testing.T, all []*testReplica, skip *atomic.Uint64) {
	t.Helper()
	for _, b := range all {
		b.o.Machine = &skippingMachine{}
		b.o.ShouldSkip = func(index uint64) bool { return index == skip.Load() }
		b.o.SavePoison = NewPoisonSaver(b.fs, "d/poison")
		var err error
		if b.g, err = New(b.o); err != nil {
			t.Fatal(err)
		}
		b.run()
	}
}

// A panicking entry stops the shard on every replica and is saved to a file. The shard continues once it is
// skipped (PROTOCOL 22).
func TestPoisonIsSkipped(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		var skip atomic.Uint64
		runWithSkipper(t, all, &skip)
		first := leader(t, all)
		if err := first.put("before"); err != nil {
			t.Fatal(err)
		}
		if err := first.put("panic"); !errors.Is(err, ErrUnknownOutcome) {
			t.Fatalf("Propose() of the poison entry = %v, want ErrUnknownOutcome", err)
		}
		wait(t, "the leader stops", func() bool { return first.g.Status().PoisonIndex != 0 })
		index := first.g.Status().PoisonIndex
		if reason := first.g.Status().StopReason; !strings.Contains(reason, "d/poison/1-") {
			t.Errorf("Stopped = %s, want it to name the saved entry", reason)
		}
		for _, b := range all { // a replica that has not learned of the commit keeps running
			if s := b.g.Status(); s.PoisonIndex != 0 && s.PoisonIndex != index {
				t.Errorf("%s stops at entry %d, the leader at %d", b.name, s.PoisonIndex, index)
			}
		}
		f, err := first.fs.Open("d/poison/1-" + fmt.Sprint(index) + ".bin")
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(f)
		if err := errors.Join(err, f.Close()); err != nil || !bytes.Equal(data, []byte("panic")) {
			t.Errorf("saved entry = %q, %v, want panic", data, err)
		}
		// Resuming without a skip stops at the entry again.
		for _, b := range all {
			_ = b.g.Resume()
		}
		time.Sleep(10 * time.Second)
		if term, ok := first.g.Term(); ok {
			t.Errorf("the shard has a leader in term %d, want none before the skip", term)
		}
		skip.Store(index)
		for _, b := range all {
			if b.g.Status().StopReason != "" {
				wait(t, b.name+" resumes", func() bool { _ = b.g.Resume(); return b.g.Status().StopReason == "" })
			}
		}
		wait(t, "mail goes on", func() bool { return leader(t, all).put("after") == nil })
		for _, b := range all {
			wait(t, b.name+" has what came after", func() bool { return b.has("after") })
			if !b.has("before") || !b.has("held") || b.has("panic") {
				t.Errorf("%s: want the poison entry passed to Skipped and the earlier one applied", b.name)
			}
			wait(t, b.name+" has the same running digest", func() bool { return b.o.State.RunningDigest() == all[0].o.State.RunningDigest() })
		}
	})
}

// After Stop, a group reports the reason and cannot be resumed.
func TestStopIsPermanent(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		for _, b := range all {
			b.run()
		}
		first := leader(t, all)
		if err := first.g.Resume(); err == nil {
			t.Error("Resume() of a running replica succeeded, want an error")
		}
		if err := first.put("a"); err != nil {
			t.Fatal(err)
		}
		first.g.Stop(errors.New("its digest differs"))
		first.g.Stop(errors.New("another reason"))
		wait(t, "it stops", func() bool { return strings.Contains(first.g.Status().StopReason, "digest differs") })
		if err := first.put("b"); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Propose() = %v, want ErrNotLeader", err)
		}
		if err := first.g.Resume(); !errors.Is(err, ErrStopped) {
			t.Errorf("Resume() = %v, want ErrStopped", err)
		}
		if !first.has("a") {
			t.Error("the state cannot be read after Stop()")
		}
		wait(t, "another leader", func() bool { return leader(t, all) != first })
		if err := leader(t, all).put("c"); err != nil {
			t.Error(err)
		}
	})
}
