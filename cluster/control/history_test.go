package control_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
)

// history simulates a cluster randomly. Nodes join, leave, die and return with or without their data, and
// leaders reconcile their configurations with the map.
type history struct {
	t       *testing.T
	rand    *rand.Rand
	m       control.Map
	index   uint64
	process map[string]string // the running incarnation; "" while the node is down
	last    map[string]string // the incarnation that ran last
	config  map[control.ShardID][]controller.ConfigServer
	full    map[control.ShardID]bool // the shard holds mail
	// ended is the seal since which no proposal to the shard has been in flight.
	ended     map[control.ShardID]uint64
	used      map[control.ShardID]bool // every shard ID ever assigned
	generated int
	stable    bool
}

func TestRandomHistoriesKeepInvariantsAndConverge(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			h := &history{
				t: t, rand: rand.New(rand.NewPCG(seed, 1)), process: map[string]string{}, last: map[string]string{},
				config: map[control.ShardID][]controller.ConfigServer{}, full: map[control.ShardID]bool{},
				ended: map[control.ShardID]uint64{}, used: map[control.ShardID]bool{},
			}
			h.found(1 + h.rand.IntN(5))
			for range 300 {
				h.happen()
				h.decide()
				h.reconcile()
			}
			h.rest()
		})
	}
}

func (h *history) found(count int) {
	var members []control.Member
	for i := range count {
		members = append(members, h.newcomer(fmt.Sprintf("n%d", i+1)))
		h.boot(members[i])
	}
	first := control.Bootstrap(members, []int{0, 3, 5}[h.rand.IntN(3)], h.rand.IntN(3))
	h.apply([]control.Event{{Kind: control.Bootstrapped, Map: &first}})
}

func (h *history) newcomer(name string) control.Member {
	h.generated++
	return control.Member{Name: name, Incarnation: fmt.Sprint("i", h.generated), Address: name + ":1", MaxFormatVersion: formatversion.Released}
}

func (h *history) boot(x control.Member) {
	h.process[x.Name], h.last[x.Name] = x.Incarnation, x.Incarnation
}

func (h *history) alive(name string) bool {
	x, ok := h.m.Member(name)
	return ok && h.process[name] == x.Incarnation
}

func (h *history) live(id string) bool {
	return h.process[control.NameOf(id)] != "" && id == control.NameOf(id)+"/"+h.process[control.NameOf(id)]
}

// happen causes one random event.
func (h *history) happen() {
	name := fmt.Sprintf("n%d", 1+h.rand.IntN(7))
	switch h.rand.IntN(14) {
	case 0, 1: // a node joins, with an empty directory
		x := h.newcomer(name)
		x.Witness = h.rand.IntN(4) == 0
		if events, err := h.m.Join(x, h.alive); err == nil {
			h.apply(events)
			h.boot(x)
		}
	case 2:
		if events, err := h.m.Remove(name, h.rand.IntN(2) == 0, h.alive); err == nil {
			h.apply(events)
		}
	case 3, 4: // a node dies, unless that would cost a group its quorum
		old := h.process[name]
		h.process[name] = ""
		for id := range h.config {
			if old != "" && !h.quorate(id) {
				h.process[name] = old
			}
		}
	case 5, 6, 7:
		if x, ok := h.m.Member(name); ok && h.last[name] == x.Incarnation {
			h.process[name] = x.Incarnation
		}
	case 8:
		events, err := h.m.SetShardCount(h.rand.IntN(7))
		if err != nil {
			h.t.Fatal(err)
		}
		h.apply(events)
	default:
		for id := range h.config {
			s, ok := h.m.Shard(id)
			h.full[id] = ok && (s.SealedVersion == 0 || h.ended[id] != s.SealedVersion) && h.rand.IntN(3) == 0
		}
	}
}

// quorate reports whether a majority of the group's voters are alive.
func (h *history) quorate(id control.ShardID) bool {
	live := 0
	v := voters(h.config[id])
	for _, id := range v {
		if h.live(id) {
			live++
		}
	}
	return 2*live > len(v)
}

func (h *history) facts() control.ObservedState {
	f := control.ObservedState{
		Alive:       h.alive,
		AcceptsMail: func(string) bool { return !h.stable && h.rand.IntN(2) == 0 },
		Groups:      map[control.ShardID]control.Report{},
	}
	for id, servers := range h.config {
		if h.quorate(id) && h.rand.IntN(8) > 0 {
			r := control.Report{Voters: voters(servers), Settled: h.rand.IntN(8) > 0, Empty: !h.full[id], MapVersion: h.m.Version}
			if s, _ := h.m.Shard(id); !h.full[id] && h.allSealed(s, servers) && h.rand.IntN(3) == 0 {
				h.ended[id] = s.SealedVersion
			}
			if !h.full[id] {
				r.SealedVersion = h.ended[id]
			}
			for _, s := range servers {
				if !s.Voter {
					r.Nonvoters = append(r.Nonvoters, s.ID)
				}
			}
			f.Groups[id] = r
		}
	}
	return f
}

// allSealed reports whether every current and planned replica is alive and can confirm the seal.
func (h *history) allSealed(s control.Shard, servers []controller.ConfigServer) bool {
	return !slices.ContainsFunc(s.Replicas, func(id string) bool { return !h.live(id) }) &&
		!slices.ContainsFunc(servers, func(x controller.ConfigServer) bool { return !h.live(x.ID) })
}

// decide applies the events that control.NextEvents returns.
func (h *history) decide() {
	if len(h.m.Members) > 0 {
		h.apply(control.NextEvents(h.m, h.facts()))
	}
}

// apply applies events through their encoding, and checks the map's invariants.
func (h *history) apply(events []control.Event) {
	h.t.Helper()
	if len(events) == 0 {
		return
	}
	h.index += uint64(1 + h.rand.IntN(3))
	entry, err := control.Change{Base: h.m.Version, Time: time.Unix(int64(h.index), 0), Events: events}.Encode()
	if err != nil {
		h.t.Fatal(err)
	}
	change, err := control.DecodeChange(entry)
	if err != nil {
		h.t.Fatal(err)
	}
	if _, err := h.m.Apply(h.index, control.Change{Base: h.m.Version + 1, Events: events}); !errors.Is(err, control.ErrStaleMap) {
		h.t.Fatalf("Apply() with the wrong base = %v, want ErrStale", err)
	}
	before := h.m
	after, err := before.Apply(h.index, change)
	if err != nil {
		h.t.Fatalf("Apply(%s) = %v, want nil", entry, err)
	}
	again, err := control.DecodeMap(after.Encode())
	if err != nil || string(again.Encode()) != string(after.Encode()) {
		h.t.Fatalf("the map does not survive its encoding: %v", err)
	}
	h.m = again
	for _, s := range h.m.Groups() {
		h.check(before, s)
	}
	for id := range h.config {
		if _, ok := h.m.Shard(id); !ok {
			if h.full[id] {
				h.t.Fatalf("shard %d was closed with mail in it", id)
			}
			delete(h.config, id)
		}
	}
}

func (h *history) check(before control.Map, s control.Shard) {
	if _, existed := before.Shard(s.ID); !existed {
		if h.used[s.ID] {
			h.t.Fatalf("shard ID %d was reused", s.ID)
		}
		h.used[s.ID] = true
		for _, id := range s.InitialReplicas {
			h.config[s.ID] = append(h.config[s.ID], controller.ConfigServer{ID: id, Voter: true})
		}
		return
	}
	now := voters(h.config[s.ID])
	if gained, lost := minus(s.Replicas, now), minus(now, s.Replicas); len(gained) > 1 || len(lost) > 1 {
		old, _ := before.Shard(s.ID)
		h.t.Fatalf("shard %d went from the voters %v to %v, want at most one added and one removed; the previous map had %v", s.ID, now, s.Replicas, old.Replicas)
	}
	if len(s.Replicas) == 0 {
		h.t.Fatalf("shard %d has no replica", s.ID)
	}
}

// reconcile lets most groups take one step toward the map.
func (h *history) reconcile() {
	for _, id := range slices.Sorted(maps.Keys(h.config)) {
		s, _ := h.m.Shard(id)
		v := slices.DeleteFunc(voters(h.config[id]), func(id string) bool { return !h.live(id) })
		if !h.quorate(id) || len(v) == 0 || h.rand.IntN(4) == 0 {
			continue
		}
		self := v[h.rand.IntN(len(v))] // any live voter may be the leader
		step := controller.NextConfigStep(h.config[id], s.Replicas, controller.ReplicaObservation{
			Self: self, Live: h.live, CaughtUp: func(id string) bool { return h.live(id) && h.rand.IntN(2) == 0 },
			Lost: func(string) bool { return false },
		})
		h.config[id] = after(h.config[id], step)
		if !h.quorate(id) {
			h.t.Fatalf("shard %d: %+v leaves %+v without a live majority", id, step, h.config[id])
		}
	}
}

// after returns the configuration after the step.
func after(servers []controller.ConfigServer, step controller.ConfigStep) []controller.ConfigServer {
	servers = slices.Clone(servers)
	i := slices.IndexFunc(servers, func(s controller.ConfigServer) bool { return s.ID == step.ID })
	switch step.Action {
	case controller.StepAddNonvoter:
		return append(servers, controller.ConfigServer{ID: step.ID})
	case controller.StepAddVoter:
		servers[i].Voter = true
	case controller.StepRemove:
		return slices.Delete(servers, i, i+1)
	}
	return servers
}

// rest starts all members, lets the cluster converge, and checks the final placement.
func (h *history) rest() {
	for _, x := range h.m.Members {
		h.boot(x)
	}
	clear(h.full)
	h.stable = true
	for range 400 {
		h.decide()
		h.reconcile()
	}
	if h.t.Failed() || testing.Verbose() {
		h.t.Logf("%+v\nprocesses %v\nconfigurations %+v\nfacts %+v", h.m, h.process, h.config, h.facts().Groups)
	}
	mail := 0
	for _, x := range h.m.Members {
		if !x.Witness {
			mail++
		}
	}
	want := h.m.WantShards
	if want == 0 {
		want = mail
	}
	if len(h.m.Shards) != want {
		h.t.Errorf("%d shards, want %d: %+v", len(h.m.Shards), want, h.m.Shards)
	}
	load, leaderships := map[string]int{}, map[string]int{}
	for _, s := range h.m.Shards {
		if !slices.Equal(voters(h.config[s.ID]), s.Replicas) || len(h.config[s.ID]) != len(s.Replicas) {
			h.t.Errorf("shard %d: the map assigns %v, but the configuration is %+v", s.ID, s.Replicas, h.config[s.ID])
		}
		// A needed witness adds one replica.
		needed, witnesses := mail < len(h.m.Members) && mail >= 2 && mail%2 == 0 && mail < h.m.Replication, 0
		wanted := min((h.m.Replication+1)/2*2-1, (mail+1)/2*2-1)
		if needed {
			wanted = mail + 1
		}
		if n := len(s.Replicas); (n != 2 || needed) && n != wanted {
			h.t.Errorf("shard %d has the wrong number of replicas, %d, for %d members", s.ID, n, len(h.m.Members))
		}
		for _, id := range s.Replicas {
			if h.m.Witness(control.NameOf(id)) {
				witnesses++
			}
		}
		if witnesses > 1 || needed != (witnesses == 1) {
			h.t.Errorf("shard %d has %d witnesses with %d full members (%v), want one only if it is needed", s.ID, witnesses, mail, s.Replicas)
		}
		for _, id := range s.Replicas {
			load[control.NameOf(id)]++
		}
	}
	for _, name := range h.m.PreferredLeaders() {
		leaderships[name]++
	}
	for _, x := range h.m.Members {
		if x.Leaving {
			h.t.Errorf("%s has not left", x.Name)
		}
		if x.Witness && leaderships[x.Name] > 0 {
			h.t.Errorf("PreferredLeaders() prefers the witness %s", x.Name)
		}
	}
	if len(h.m.PreferredLeaders()) != len(h.m.Shards) {
		h.t.Errorf("PreferredLeaders() = %v, want an entry for each of %d shards", h.m.PreferredLeaders(), len(h.m.Shards))
	}
	for desc, count := range map[string]map[string]int{"replicas": load, "leads": leaderships} {
		highest, lowest := 0, 1<<30
		for _, x := range h.m.Members {
			if x.Witness {
				continue
			}
			highest, lowest = max(highest, count[x.Name]), min(lowest, count[x.Name])
		}
		if highest-lowest > 1 {
			h.t.Errorf("%s are uneven: %v in %+v", desc, count, h.m.Shards)
		}
	}
}

func voters(servers []controller.ConfigServer) (ids []string) {
	for _, s := range servers {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return slices.Sorted(slices.Values(ids))
}

func minus(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(x string) bool { return slices.Contains(b, x) })
}
