package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/internal/testenv"
	"quorumta/test/sim"
)

// inZones is like inWorld, with one node per element of zones.
func inZones(t *testing.T, zones []string, shards int, f func(w *world)) {
	t.Helper()
	inTunedWorld(t, len(zones), shards, func(name string, o *cluster.Options) {
		o.Zone, o.Replication = zones[name[1]-'1'], len(zones)
	}, f)
}

// noise returns a random string of the given size.
func noise(size int) string {
	var b strings.Builder
	for b.Len() < size {
		_ = b.WriteByte("abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ-_"[rand.IntN(64)])
	}
	return b.String()
}

// With two replicas in each of two zones and one in a third, an entry is sent to each other zone only once.
// Every replica receives it even if its zone's carrier dies.
func TestEntriesGoToEachZoneOnce(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	zones := []string{"a", "a", "b", "b", "c"}
	inZones(t, zones, 1, func(w *world) {
		var mu sync.Mutex
		sent := map[string]int{} // bytes by source and destination zone
		for i, name := range w.names {
			w.net.Delay(name, func(s sim.Sent) time.Duration {
				from := zones[s.From[1]-'1']
				if from == zones[i] {
					return 0
				}
				mu.Lock()
				defer mu.Unlock()
				sent[from+zones[i]] += len(s.Data)
				return 10 * time.Millisecond
			})
		}
		w.put(1, "first=1")
		time.Sleep(20 * time.Second) // until leadership is stable and latencies are measured
		const size, count = 50_000, 20
		leader := w.leader(1)
		leaderZone := zones[leader[1]-'1']
		mu.Lock()
		clear(sent)
		mu.Unlock()
		value := noise(size)
		for i := range count {
			start := time.Now()
			w.put(1, fmt.Sprintf("k%d=%s", i, value))
			if elapsed := time.Since(start); elapsed > 35*time.Millisecond {
				t.Errorf("a commit took %v over a round trip of 20ms, want at most 35ms", elapsed)
			}
		}
		time.Sleep(time.Second)
		mu.Lock()
		for link, n := range sent {
			if share := float64(n) / size / count; strings.HasPrefix(link, leaderZone) && share > 0.9 || !strings.HasPrefix(link, leaderZone) && share > 0.1 {
				t.Errorf("zone %s sent zone %s %.2f bytes per entry byte, want at most 0.9 from the leader's zone and 0.1 otherwise", link[:1], link[1:], share)
			}
		}
		mu.Unlock()
		other := slices.IndexFunc(zones, func(z string) bool { return z != leaderZone && z != "c" })
		for _, dies := range w.names[other : other+2] {
			w.kill(dies)
			w.put(1, dies+"="+value)
			w.start(dies)
			w.within(20*time.Second, "all have what came since", func() bool {
				return !slices.ContainsFunc(w.names, func(n string) bool { v, _ := w.get(n, 1, dies); return v != value })
			})
		}
		w.equal(1, w.names...)
	})
}
