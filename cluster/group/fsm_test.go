package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/test/sim"
)

// The state and the running digest do not depend on how entries are batched or where their data is stored.
// Replayed entries are applied once.
func TestApplyIsIndependentOfBatching(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		var logs []*raft.Log
		for i := uint64(2); i < 40; i++ {
			l := &raft.Log{Index: i, Term: 3, Type: raft.LogCommand, Data: []byte(fmt.Sprint("k", i))}
			if i%5 == 0 {
				l.Data = bytes.Repeat(l.Data, 10_000) // large enough to be stored outside the log
			}
			if i%7 == 0 {
				l = &raft.Log{Index: i, Term: 3, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{})}
			}
			logs = append(logs, l)
		}
		one, other := all[0].g.fsm, all[1].g.fsm
		state, otherState := all[0].o.State, all[1].o.State
		if err := all[0].o.Entries.StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
		if _, kept := all[0].o.Entries.RefOf(logs[3]); !kept {
			t.Errorf("entry %d is not stored outside the log", logs[3].Index)
		}
		one.ApplyBatch(logs)
		for i, l := range logs {
			other.Apply(l)
			other.ApplyBatch(logs[:i/2+1])
		}
		if state.RunningDigest() != otherState.RunningDigest() {
			t.Error("the running digests differ")
		}
		v, w := state.View(), otherState.View()
		defer v.Close()
		defer w.Close()
		if v.SHA256() != w.SHA256() {
			t.Error("the states differ")
		}
		if index, term := state.Applied(); index != 39 || term != 3 {
			t.Errorf("Applied() = %d in term %d, want 39 in term 3", index, term)
		}
	})
}

// A long batch is not mistaken for a stuck entry.
func TestEachEntryHasItsOwnAge(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		var logs []*raft.Log
		for i := uint64(2); i < 5; i++ {
			logs = append(logs, &raft.Log{Index: i, Term: 3, Type: raft.LogCommand, Data: []byte("slow")})
		}
		go all[0].g.fsm.ApplyBatch(logs)
		time.Sleep(7 * time.Second)
		if age := all[0].g.fsm.ApplyAge(); age != time.Second {
			t.Errorf("Age() one second into the third entry = %v, want 1s", age)
		}
		time.Sleep(3 * time.Second)
	})
}

// The running digest depends on the entries, their order and their results (PROTOCOL 23).
func TestRunningDigestCoversEntriesOrderAndResults(t *testing.T) {
	seen := map[[32]byte]string{}
	for name, logs := range map[string][]raft.Log{
		"nothing":       {},
		"one":           {{Index: 2, Term: 3, Data: []byte("a")}},
		"other data":    {{Index: 2, Term: 3, Data: []byte("b")}},
		"other results": {{Index: 2, Term: 3, Data: []byte("a")}},
		"another term":  {{Index: 2, Term: 4, Data: []byte("a")}},
		"another index": {{Index: 3, Term: 3, Data: []byte("a")}},
		"two":           {{Index: 2, Term: 3, Data: []byte("a")}, {Index: 3, Term: 3, Data: []byte("b")}},
		"other order":   {{Index: 2, Term: 3, Data: []byte("b")}, {Index: 3, Term: 3, Data: []byte("a")}},
	} {
		withSingleReplica(t, func(t *testing.T, b *testReplica) {
			if name == "other results" {
				b.o.Machine = &refusing{}
				var err error
				if b.g, err = New(b.o); err != nil {
					t.Fatal(err)
				}
			}
			for _, l := range logs {
				b.g.fsm.Apply(&l)
			}
			chain := b.o.State.RunningDigest()
			if other, ok := seen[chain]; ok {
				t.Errorf("%s and %s have the same digest", name, other)
			}
			seen[chain] = name
		})
	}
}

// refusing is a machine that returns a different result and writes nothing.
type refusing struct{ testMachine }

func (*refusing) Apply(View, Batch, Entry) []Result { return []Result{9} }

// A panic discards its whole batch, and nothing is applied afterward.
func TestPanicInApplyDiscardsItsBatch(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		f := all[0].g.fsm
		command := func(i uint64, data string) *raft.Log {
			return &raft.Log{Index: i, Term: 1, Type: raft.LogCommand, Data: []byte(data)}
		}
		f.ApplyBatch([]*raft.Log{command(2, "a")})
		for _, a := range f.ApplyBatch([]*raft.Log{command(3, "b"), command(4, "panic"), command(5, "c")}) {
			if a != nil {
				t.Errorf("ApplyBatch() with a panic returned %v, want nil", a)
			}
		}
		if a := f.Apply(command(6, "d")); a != nil {
			t.Errorf("Apply() after the panic = %v, want nil", a)
		}
		if index, _ := all[0].o.State.Applied(); index != 2 || !all[0].has("a") || all[0].has("b") {
			t.Errorf("Applied() = %d, want 2 with only the first entry in the state", index)
		}
		if err := <-f.Failures(); !strings.Contains(err.Error(), "entry 4") {
			t.Errorf("Failures() delivered %v, want an error naming entry 4", err)
		}
	})
}

// A checkpoint's digest excludes later entries in the same batch.
func TestCheckpointExcludesLaterEntriesInBatch(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, _ *sim.Network, all []*testReplica) {
		entry := newCheckpointEntry([16]byte{1}, true)
		entry.Index, entry.Term, entry.Type = 3, 1, raft.LogCommand
		before := &raft.Log{Index: 2, Term: 1, Type: raft.LogCommand, Data: []byte("a")}
		after := &raft.Log{Index: 4, Term: 1, Type: raft.LogCommand, Data: []byte("b")}
		all[0].g.fsm.ApplyBatch([]*raft.Log{before, &entry, after})
		all[1].g.fsm.ApplyBatch([]*raft.Log{before, &entry})
		first, err := all[0].g.DigestAt(context.Background(), entry.Extensions)
		if err != nil {
			t.Fatal(err)
		}
		second, err := all[1].g.DigestAt(context.Background(), entry.Extensions)
		if err != nil {
			t.Fatal(err)
		}
		if first != second || first.Applied != 3 || first.SHA256 == "" {
			t.Errorf("DigestAt() = %+v and %+v, want equal deep digests at entry 3", first, second)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if _, err := all[1].g.DigestAt(ctx, bytes.Repeat([]byte{7}, len(entry.Extensions))); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("DigestAt() of an unknown checkpoint = %v, want DeadlineExceeded", err)
		}
		all[0].g.fsm.Digests.Clear()
		all[1].g.fsm.Digests.Clear()
	})
}
