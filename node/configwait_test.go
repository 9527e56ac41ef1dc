package node

import (
	"testing"
	"testing/synctest"
	"time"
)

// scriptedNode is a node whose state a test sets.
type scriptedNode struct {
	catchUpState
	caughtUp bool
	wait     *configWait
}

func (n *scriptedNode) CaughtUp() bool { return n.caughtUp }
func (n *scriptedNode) Resync()        { n.caughtUp = false }

// run lets the time pass in the given state, as watchCatchUp does.
func (n *scriptedNode) run(state catchUpState, d time.Duration) {
	n.catchUpState = state
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(contactInterval) {
		n.wait.Update()
	}
}

func TestClientsWaitOnlyForAMissedConfiguration(t *testing.T) {
	var (
		partitioned = catchUpState{}
		healthy     = catchUpState{inContact: true, hasQuorum: true}
		applying    = catchUpState{inContact: true, hasQuorum: true, applying: true}
		minority    = catchUpState{hasQuorum: true} // a shard has its quorum on the smaller side
	)
	type step struct {
		state catchUpState
		d     time.Duration
	}
	absence := step{partitioned, time.Minute}
	for _, c := range []struct {
		name  string
		pause time.Duration
		steps []step
		want  bool
	}{
		{"an ordinary apply", 0, []step{{applying, time.Minute}}, false},
		{"a brief loss of contact during an apply", 0, []step{{partitioned, time.Second}, {applying, time.Second}}, false},
		{"no quorum", 0, []step{absence}, false},
		{"a shard responds before the members do", 0, []step{absence, {minority, 0}}, true},
		{"the version is not known yet", 0, []step{absence, {healthy, time.Second}}, true},
		{"the control group stays unavailable", 0, []step{absence, {healthy, catchUpTimeout}}, false},
		{"a lasting minority", 0, []step{{minority, time.Minute}}, false},
		{"a minority rejoins", 0, []step{{minority, time.Minute}, {healthy, 0}}, true},
		{"a slow fetch", 0, []step{absence, {applying, time.Minute}}, true},
		{"a fetch that begins late", 0, []step{absence, {healthy, time.Hour}, {applying, time.Minute}}, true},
		{"a fetch that never ends", 0, []step{absence, {applying, fetchTimeout}}, false},
		{"the quorum is lost during a fetch", 0, []step{absence, {applying, time.Second}, {catchUpState{applying: true}, 4 * time.Second}}, false},
		{"the first client after a pause", time.Minute, []step{{healthy, 0}}, true},
		{"leaders change after a pause", time.Minute, []step{{healthy, contactInterval}, {partitioned, time.Second}}, true},
		{"a trial does not extend the wait", 0, []step{absence, {catchUpState{inContact: true, hasQuorum: true, unconfirmed: true}, catchUpTimeout}}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &scriptedNode{caughtUp: true}
				n.wait = newConfigWait(n, func() catchUpState { return n.catchUpState })
				n.run(healthy, time.Second)
				time.Sleep(c.pause)
				for _, s := range c.steps {
					n.run(s.state, s.d)
				}
				ended := n.wait.Pending()
				if (ended != nil) != c.want {
					t.Fatalf("clients wait: %t, want %t", ended != nil, c.want)
				}
				if ended == nil {
					return
				}
				n.caughtUp = true
				n.wait.Update()
				select {
				case <-ended:
				default:
					t.Error("the wait has not ended, although the node has caught up")
				}
			})
		})
	}
}

func TestStartingNodeIsConfiguredOnlyAfterItsFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &scriptedNode{}
		n.wait = newConfigWait(n, func() catchUpState { return n.catchUpState })
		n.run(catchUpState{}, time.Hour)
		n.run(catchUpState{inContact: true, hasQuorum: true, applying: true}, time.Minute)
		if n.wait.IsConfigured() || !n.wait.IsFetching() {
			t.Errorf("during the fetch: IsConfigured() = %t, IsFetching() = %t", n.wait.IsConfigured(), n.wait.IsFetching())
		}
		n.caughtUp = true
		n.wait.Update()
		if !n.wait.IsConfigured() || n.wait.IsFetching() {
			t.Errorf("after the fetch: IsConfigured() = %t, IsFetching() = %t", n.wait.IsConfigured(), n.wait.IsFetching())
		}
	})
}
