package group

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/internal/test/sim"
)

// withWitness runs f with a shard of two replicas and a witness, the last one.
func withWitness(t *testing.T, f func(t *testing.T, net *sim.Network, g *gang, full []*bench, w *bench)) {
	t.Helper()
	inBubble(t, 3, func(t *testing.T, net *sim.Network, all []*bench) {
		g := &gang{all: all}
		for i, b := range all {
			b.o.Peers = g
			if b.o.Applied = g.applied; i == 2 {
				b.o.Machine, b.o.TrailingBytes = nil, 8<<20
			}
			var err error
			if b.g, err = New(b.o); err != nil {
				t.Fatal(err)
			}
			b.run()
		}
		f(t, net, g, all[:2], all[2])
	})
}

// applied is what the replicas have said.
func (g *gang) applied(id raft.ServerID) (uint64, bool) {
	i := slices.IndexFunc(g.all, func(b *bench) bool { return b.o.Self == id })
	if g.all[i].store == nil {
		return 0, false
	}
	index, _ := g.all[i].o.State.Applied()
	return index, true
}

// A leader and the witness alone have an entry that was acknowledged, and the leader dies:
// the witness wins, brings the other one up to date, and hands the lead over (PROTOCOL 48).
func TestAWitnessKeepsWhatTheDeadLeaderAcknowledged(t *testing.T) {
	for _, killed := range []bool{true, false} { // or cut off
		withWitness(t, func(t *testing.T, net *sim.Network, g *gang, full []*bench, w *bench) {
			first := leader(t, full)
			other := except(full, first)[0]
			if err := first.put("a"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
			net.Cut(other.name, first.name)
			net.Cut(other.name, w.name)
			for i := range 20 {
				if err := first.put(fmt.Sprint("k", i)); err != nil {
					t.Fatal(err)
				}
			}
			if killed {
				g.kill(net, first, 0)
			}
			net.Heal()
			if !killed {
				net.Cut(first.name, other.name)
				net.Cut(first.name, w.name)
			}
			start := time.Now()
			if now := leader(t, []*bench{other, w}); now != other {
				t.Fatal("the witness has the office")
			}
			took := time.Since(start)
			if t.Logf("killed: %v: after %v", killed, took); took > 5*time.Second {
				t.Errorf("the office is held again after %v", took)
			}
			for i := range 20 {
				if !other.has(fmt.Sprint("k", i)) {
					t.Errorf("k%d was acknowledged and is lost", i)
				}
			}
			if err := other.put("after"); err != nil {
				t.Error(err)
			}
			if n := len(keys(w)); n > 0 {
				t.Errorf("the witness has %d rows", n)
			}
		})
	}
}

// A transfer to a replica that has died does not end (hashicorp/raft#696), and is given up.
// Raft keeps a goroutine of it for ever, so that no test can have one in virtual time.
func TestAHandoverThatIsStuckIsGivenUp(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		busy := fmt.Errorf("transfer: %w", raft.ErrLeadershipTransferInProgress)
		j := transferWatchdog{time.Now()}
		for i, step := range []struct {
			err   error
			stuck bool
		}{{nil, false}, {busy, false}, {busy, false}, {errors.New("no"), false}, {busy, false}, {busy, false}, {busy, true}} {
			time.Sleep(4 * time.Second)
			if got := j.isStuck(step.err, 10*time.Second); got != step.stuck {
				t.Errorf("step %d: stuck is %t", i, got)
			}
		}
	})
}

func keys(b *bench) (all []string) {
	v := b.g.View()
	defer v.Close()
	v.Scan(nil, nil, func(key, _ []byte) bool {
		all = append(all, string(key))
		return true
	})
	return all
}

// Where another replica has everything, it is that which follows a dead leader.
func TestAWitnessLeavesTheLeadToOthers(t *testing.T) {
	withWitness(t, func(t *testing.T, net *sim.Network, g *gang, full []*bench, w *bench) {
		first := leader(t, full)
		if err := first.put("a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		r, err := w.g.replica()
		if err != nil {
			t.Fatal(err)
		}
		led := false
		done, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			for {
				select {
				case <-done:
					return
				case <-time.After(time.Millisecond):
					led = led || r.raft.State() == raft.Leader
				}
			}
		}()
		g.kill(net, first, 0)
		start := time.Now()
		leader(t, except(full, first))
		if took := time.Since(start); took > 1200*time.Millisecond {
			t.Errorf("the dead leader was followed after %v", took)
		}
		close(done)
		<-ended
		if led {
			t.Error("the witness has led")
		}
	})
}

// A witness that is new, or far behind, installs a mark, and cuts its log as far as the
// others have it.
func TestAWitnessKeepsTheEndOfTheLog(t *testing.T) {
	withWitness(t, func(t *testing.T, net *sim.Network, g *gang, full []*bench, w *bench) {
		first := leader(t, full)
		other := except(full, first)[0]
		cut := func(b *bench) uint64 {
			r, err := b.g.replica()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			r.snapshot()
			begin, _ := b.o.Entries.FirstIndex()
			return begin
		}
		first.load(0, 120) // 6 MB
		begin := cut(w)
		if begin < 10 {
			t.Errorf("all have everything, and the witness keeps its log from entry %d on", begin)
		}
		net.Cut(other.name, first.name)
		net.Cut(other.name, w.name)
		has, _ := other.o.State.Applied()
		first.load(120, 160)
		if begin := cut(w); begin > has {
			t.Errorf("the witness keeps its log from entry %d on, and another replica ends at %d", begin, has)
		}
		if lacking := w.g.Status().Lacking; len(lacking) > 0 {
			t.Errorf("%v lack something, says the witness, and it has all that they need", lacking)
		}
		first.load(160, 360) // beyond its bound
		if begin, lacking := cut(w), w.g.Status().Lacking; begin <= has || !slices.Equal(lacking, []raft.ServerID{other.o.Self}) {
			t.Errorf("its log begins at %d, the other replica ends at %d, and it says that %v lack something", begin, has, lacking)
		}
	})
}
