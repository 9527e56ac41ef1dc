package query

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue/state"
)

// slow is a replica that takes ten seconds to go through.
type slow struct{ replica }

func (s slow) View(shard uint16, f func(state.Reader)) error {
	time.Sleep(10 * time.Second)
	return s.replica.View(shard, f)
}

// Where very much waits, it is told to who asks again: going through it takes longer than anybody
// waits.
func TestALongBacklogIsToldInTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := newNodes(t, ctx)
		n.accept(1)
		n.a.o.Replicas = slow{n.a.o.Replicas.(replica)}
		var err error
		for asked := range 3 {
			patient, cancel := context.WithTimeout(ctx, 4*time.Second)
			var b backlogResponse
			b, err = n.a.serveBacklog(patient, countRequest{1})
			cancel()
			if err == nil && len(b.Domains) != 1 {
				t.Errorf("%+v", b)
			}
			if err == nil && asked < 2 || err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("asked for the %dth time: %v", asked+1, err)
			}
		}
		if err != nil {
			t.Error("nobody is ever told")
		}
	})
}

// two are two shards with the same messages.
type two struct{ replica }

func (two) Shards() []uint16 { return []uint16{1, 2} }

func TestABacklogDoesNotGrowByBeingLookedAt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNodes(t, t.Context())
		n.accept(1)
		n.a.o.Leaders = two{n.a.o.Leaders.(replica)}
		n.a.o.Replicas = slow{n.a.o.Replicas.(replica)} // so its answers are used again
		var counts []int
		for range 3 {
			domains, _, _, err := n.a.Backlog(t.Context())
			if err != nil || len(domains) != 1 {
				t.Fatal(domains, err)
			}
			counts = append(counts, domains[0].Recipients)
		}
		if counts[2] != counts[0] {
			t.Error(counts)
		}
	})
}
