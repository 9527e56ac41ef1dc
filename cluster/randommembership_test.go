package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/testenv"
)

// Under load, a seeded schedule makes members join, leave, lose power and lose their disks. No acknowledged
// entry is lost, no shard has two active leaders, and placement converges.
func TestRandomMembershipChangesLoseNoEntries(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			tune := func(_ string, o *cluster.Options) { o.SnapshotBytes, o.TrailingBytes = 16<<10, 4<<10 }
			inTunedWorld(t, 3, 0, tune, func(w *world) { (&membershipChurn{world: w, rand: rand.New(rand.NewPCG(seed, 9))}).run() })
		})
	}
}

type membershipChurn struct {
	*world
	rand *rand.Rand
	tr   *traffic
}

func (u *membershipChurn) run() {
	u.leader(1)
	u.tr = u.traffic()
	for range 15 {
		u.step()
		u.tr.refreshNodes()
		time.Sleep(time.Duration(u.rand.IntN(8000)) * time.Millisecond)
	}
	u.net.Heal()
	u.settle()
	u.tr.end(time.Minute, true)
	for _, s := range u.node(u.names[0]).Status() {
		if s.Stopped != "" {
			u.t.Errorf("shard %d has stopped: %s", s.ID, s.Stopped)
		}
	}
}

// settle waits until every shard has its full set of running voters.
func (u *membershipChurn) settle() {
	want := min(3, (len(u.names)+1)/2*2-1)
	u.awaitPlacement(len(u.names), want)
}

func (u *membershipChurn) step() {
	a, b := u.names[u.rand.IntN(len(u.names))], u.names[u.rand.IntN(len(u.names))]
	switch u.rand.IntN(8) {
	case 0, 1: // add a node
		if len(u.names) < 6 {
			u.t.Log("join")
			u.join(fmt.Sprintf("m%d", u.rand.IntN(1000)))
		}
	case 2: // remove a node
		if len(u.names) > 3 {
			u.t.Log("remove ", a)
			u.remove(a, false)
		}
	case 3: // wipe a disk, once every shard has three replicas
		if len(u.names) >= 3 {
			u.settle()
			u.t.Log("wipe ", a)
			u.kill(a)
			u.tr.refreshNodes()
			time.Sleep(3 * time.Second)
			u.join(a)
		}
	case 4: // one node loses power
		u.t.Log("kill ", a)
		u.kill(a)
		u.tr.refreshNodes()
		time.Sleep(time.Duration(u.rand.IntN(6000)) * time.Millisecond)
		u.start(a)
	case 5: // all nodes lose power
		u.t.Log("kill all")
		for _, name := range u.names {
			u.kill(name)
		}
		for _, name := range u.names {
			u.start(name)
		}
	case 6:
		u.t.Log("cut ", a, " ", b)
		u.net.Partition(a, b)
		time.Sleep(time.Duration(u.rand.IntN(4000)) * time.Millisecond)
		u.net.Heal()
	case 7: // change the number of shards and back
		u.t.Log("shards")
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := u.node(a).SetShards(ctx, len(u.names)+u.rand.IntN(2)); err != nil {
			u.t.Log(err)
		}
		_ = u.node(b).SetShards(ctx, 0)
	}
	u.checkSingleLeaders()
}

// checkSingleLeaders fails the test if a shard has two active leaders.
func (u *membershipChurn) checkSingleLeaders() {
	holders := map[control.ShardID][]string{}
	for _, name := range u.running() {
		for _, shard := range u.node(name).Shards() {
			if _, ok := u.node(name).Term(shard); ok {
				holders[shard] = append(holders[shard], name)
			}
		}
	}
	for shard, names := range holders {
		if len(names) > 1 {
			u.t.Errorf("shard %d has the active leaders %v, want at most one", shard, slices.Sorted(slices.Values(names)))
		}
	}
}
