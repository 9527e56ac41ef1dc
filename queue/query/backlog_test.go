package query

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue/state"
)

// slow is a replica that takes ten seconds to scan.
type slow struct{ replica }

func (s slow) View(shard uint16, f func(state.Reader)) error {
	time.Sleep(10 * time.Second)
	return s.replica.View(shard, f)
}

// A scan that outlasts its caller continues, and a later caller gets the result.
func TestSlowBacklogScanOutlivesItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := newNodes(t, ctx)
		n.accept(1)
		n.a.o.Replicas = slow{n.a.o.Replicas.(replica)}
		var err error
		for queried := range 3 {
			longCtx, cancel := context.WithTimeout(ctx, 4*time.Second)
			var b backlogResponse
			b, err = n.a.serveBacklog(longCtx, countRequest{1})
			cancel()
			if err == nil && len(b.Domains) != 1 {
				t.Errorf("serveBacklog() = %+v, want one domain", b)
			}
			if err == nil && queried < 2 || err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("call %d: serveBacklog() = %v, want a timeout on the first two calls", queried+1, err)
			}
		}
		if err != nil {
			t.Error("serveBacklog() never returned a result")
		}
	})
}

// A caller that has timed out at the leader falls back to the local replica.
func TestExpiredCallerStartsNoBacklogScan(t *testing.T) {
	n := newNodes(t, t.Context())
	n.a.o.Spawn = func(func(context.Context)) bool {
		t.Error("a scan was started")
		return false
	}
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if _, err := n.a.serveBacklog(ctx, countRequest{1}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("serveBacklog() = %v, want a timeout", err)
	}
}

// two simulates two shards with the same messages.
type two struct{ replica }

func (two) Shards() []uint16 { return []uint16{1, 2} }

func TestCachedBacklogIsNotModified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNodes(t, t.Context())
		n.accept(1)
		n.a.o.Leaders = two{n.a.o.Leaders.(replica)}
		n.a.o.Replicas = slow{n.a.o.Replicas.(replica)} // so that the responses are cached
		var counts []int
		for range 3 {
			domains, _, _, err := n.a.Backlog(t.Context())
			if err != nil || len(domains) != 1 {
				t.Fatalf("Backlog() = %v, %v, want one domain", domains, err)
			}
			counts = append(counts, domains[0].Recipients)
		}
		if counts[2] != counts[0] {
			t.Errorf("repeated Backlog() counts = %v, want them equal", counts)
		}
	})
}

// versioned is a replica whose views have a version, and that counts their scans.
type versioned struct {
	replica
	applied uint64
	scans   int
}

func (v *versioned) View(shard uint16, f func(state.Reader)) error {
	return v.replica.View(shard, func(r state.Reader) { f(versionedView{r, v}) })
}

type versionedView struct {
	state.Reader
	of *versioned
}

func (v versionedView) AppliedIndex() uint64 { return v.of.applied }

func (v versionedView) LastChange(state.Period) uint64 { return v.of.applied }

func (v versionedView) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	v.of.scans++
	v.Reader.Scan(lo, hi, f)
}

func TestBacklogOfAnUnchangedShardIsNotScannedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNodes(t, t.Context())
		shard := &versioned{replica: n.a.o.Replicas.(replica)}
		n.a.o.Replicas = shard
		for queued := 1; queued <= 2; queued++ {
			n.accept(queued)
			shard.applied++
			for round := range 3 {
				time.Sleep(time.Minute)
				shard.scans = 0
				domains, asOf, _, err := n.a.Backlog(t.Context())
				if err != nil || len(domains) != 1 || domains[0].Recipients != queued || !asOf.Equal(time.Now()) {
					t.Fatalf("Backlog() = %v as of %v, %v, want %d recipients as of now", domains, asOf, err, queued)
				}
				if (shard.scans > 0) != (round == 0) {
					t.Errorf("call %d after a change made %d scans, want only the first to scan", round+1, shard.scans)
				}
			}
		}
	})
}
