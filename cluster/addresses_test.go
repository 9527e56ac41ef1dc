package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"quorumta/cluster"
)

// inMovingWorld runs f with a cluster whose nodes can move. move restarts a stopped node on a new port, which
// only its own configuration has.
func inMovingWorld(t *testing.T, nodes int, f func(w *world, move func(name string))) {
	moves := map[string]int{}
	inTunedWorld(t, nodes, 1, func(name string, o *cluster.Options) {
		o.Listen = fmt.Sprintf("%s:%d", name, 7900+moves[name])
		o.Members[name] = o.Listen
	}, func(w *world) {
		w.put(1, "first=1")
		time.Sleep(5 * time.Second)
		f(w, func(name string) {
			moves[name]++
			w.start(name)
		})
	})
}

// awaitContact waits until each of the nodes gets responses from all of them.
func (w *world) awaitContact(d time.Duration, names ...string) {
	w.t.Helper()
	w.within(d, fmt.Sprint(names, " reach each other"), func() bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			reachable, _ := w.node(name).Reachable()
			return reachable != len(names)
		})
	})
}

// Each node moves as soon as the previous one accepts mail.
func TestAddressesChangeOneAtATime(t *testing.T) {
	inMovingWorld(t, 3, func(w *world, move func(string)) {
		for step := range 9 {
			name := w.names[step%3]
			w.kill(name)
			move(name)
			w.within(20*time.Second, name+" accepts mail", func() bool { return w.node(name).CheckAccepting(1) == nil })
		}
		w.awaitContact(3*time.Second, w.names...)
		w.put(1, "second=1")
	})
}

// Without a quorum no address can be committed. The nodes store each other's addresses themselves.
func TestAddressesSpreadWithoutQuorum(t *testing.T) {
	inMovingWorld(t, 5, func(w *world, move func(string)) {
		for _, name := range []string{"n3", "n4", "n5"} {
			w.kill(name)
		}
		for _, name := range []string{"n1", "n2", "n1"} {
			w.kill(name)
			move(name)
			w.awaitContact(3*time.Second, "n1", "n2")
		}
		w.kill("n1")
		w.kill("n2")
		w.start("n1")
		w.start("n2")
		w.awaitContact(3*time.Second, "n1", "n2")
	})
}

// n1 and n3 have both moved while the other was down, and only n2 has heard from both.
func TestAddressesArePassedOn(t *testing.T) {
	inMovingWorld(t, 7, func(w *world, move func(string)) {
		for _, name := range w.names {
			if name != "n2" {
				w.kill(name)
			}
		}
		move("n1")
		move("n3")
		w.awaitContact(3*time.Second, "n1", "n2", "n3")
	})
}
