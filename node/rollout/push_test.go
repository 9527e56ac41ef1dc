package rollout

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

// mustPush pushes text, on trial if seconds is not 0, and lets the nodes apply it.
func (n *fakeNode) mustPush(text string, seconds int64) *api.PushResponse {
	n.c.t.Helper()
	out, err := n.Push(n.c.t.Context(), api.PushRequest{Text: text, ConfirmSeconds: seconds, By: "ann"})
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.c.settle()
	return out
}

// expectRuns fails unless the nodes run the configuration c.
func expectRuns(t *testing.T, c int, nodes ...*fakeNode) {
	t.Helper()
	for _, n := range nodes {
		if loaded := n.loadedConfigs(); loaded[len(loaded)-1] != c {
			t.Fatalf("%s has loaded %v, want %d last", n.name, loaded, c)
		}
	}
}

func TestNodeLeavesTrialAtDeadlineWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		c.nodes[0].mustPush(sharedText(1), 10)
		c.nodes[1].crash()
		c.nodes[2].crash()
		expectRuns(t, 1, c.nodes[0])
		time.Sleep(10 * time.Second)
		expectRuns(t, 0, c.nodes[0])
	})
}

// Pushing the node's own edited file compares with, and rolls back to, what the node was running.
func TestPushOfOwnFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 1)
		n := c.nodes[0]
		text := strings.Replace(nodeText("n1"), "offer", "require", 1) + sharedText(1) + "in_doubt: hold\n"
		n.writeFile(text)
		d, err := n.Diff(t.Context(), api.DiffRequest{Text: text})
		if err != nil || !strings.Contains(d.Diff, "-"+sharedText(0)) {
			t.Fatalf("Diff() = %+v, %v; want the change to the running configuration", d, err)
		}
		for _, caveats := range [][]string{d.Notes, n.mustPush(text, 10).Notes} {
			if len(caveats) != 2 || !strings.Contains(caveats[0], ": listeners[mx].tls.") || !strings.Contains(caveats[1], ": in_doubt.") {
				t.Errorf("notes = %q, want the listener that is left out and the key that needs a restart", caveats)
			}
		}
		time.Sleep(11 * time.Second)
		expectRuns(t, 0, n)
		if file, _ := os.ReadFile(n.file); !strings.Contains(string(file), "require") {
			t.Errorf("the rollback undid the node-specific edit:\n%s", file)
		}
	})
}

// Pushing the same file again still overwrites manual edits.
func TestRepeatedPushOverwritesEdits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		leader, other := c.nodes[0], c.nodes[1]
		other.mustPush(sharedText(1), 0)
		leader.writeFile(nodeText("n1") + sharedText(2))
		if err := leader.reload(t.Context()); err != nil {
			t.Fatal(err)
		}
		if out := other.mustPush(sharedText(1), 0); !out.Unchanged {
			t.Error("Unchanged = false, want true")
		}
		expectRuns(t, 1, c.nodes...)
	})
}

// A member that already runs a later configuration will never run this one, so the result names the later one.
func TestPushReportsItsReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		if out := c.nodes[0].mustPush(sharedText(1), 0); out.ReplacedBy != nil {
			t.Errorf("ReplacedBy = %+v without a later push", out.ReplacedBy)
		}
		var later *api.PushResponse
		last := c.nodes[2]
		state := last.handlers[string(methodState)]
		last.handlers[string(methodState)] = func(ctx context.Context, from string, request []byte) ([]byte, error) {
			if from == "n1" && later == nil {
				later = c.nodes[1].mustPush(sharedText(3), 0)
			}
			return state(ctx, from, request)
		}
		if out := c.nodes[0].mustPush(sharedText(2), 0); out.ReplacedBy == nil || out.ReplacedBy.Number != later.Pushed.Number {
			t.Errorf("ReplacedBy = %+v, want %+v", out.ReplacedBy, later.Pushed)
		}
		expectRuns(t, 3, c.nodes...)
	})
}

// The stored map of a restarted node can list a configuration that only its peers have. That is an error only if
// the node still cannot fetch it after reaching them.
func TestMissingContentIsLoggedOnlyAfterReachingPeers(t *testing.T) {
	for _, lost := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCluster(t, 3)
			n := c.nodes[2]
			n.crash()
			c.nodes[0].mustPush(sharedText(1), 0)
			c.mu.Lock()
			n.m, n.lacksContent = c.m, func() bool { return lost || n.stop == nil }
			c.mu.Unlock()
			n.start()
			c.settle()
			time.Sleep(startupGrace)
			synctest.Wait()
			if strings.Contains(n.log.String(), "failed to apply") != lost {
				t.Errorf("with lost content = %v, log = %q", lost, &n.log)
			}
			if !lost {
				expectRuns(t, 1, n)
			}
		})
	}
}

// A restarted node that sees its peers only a moment after it has reached the cluster applies a missed push at once.
func TestMissedPushIsFetchedPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		n := c.nodes[2]
		n.crash()
		c.nodes[0].mustPush(sharedText(1), 0)
		c.mu.Lock()
		peersSeen := time.Now().Add(1500 * time.Millisecond)
		n.m, n.lacksContent = c.m, func() bool { return time.Now().Before(peersSeen) }
		c.mu.Unlock()
		n.start()
		time.Sleep(time.Until(peersSeen))
		if n.CaughtUp() {
			t.Error("the node has caught up without the push")
		}
		time.Sleep(2 * startupRetry)
		synctest.Wait()
		expectRuns(t, 1, n)
		if !n.CaughtUp() || n.log.Len() > 0 {
			t.Errorf("CaughtUp() = %v, log = %q", n.CaughtUp(), &n.log)
		}
	})
}

func TestPushRefusesBadSources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, 1).nodes[0]
		n.mustPush(sharedText(1)+"lookups: [{name: t, pairs: a=b}]\n", 0)
		config, err := n.Show(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		bad := n.mustPush(sharedText(2), 5).Pushed.Number
		time.Sleep(6 * time.Second)
		for want, q := range map[string]api.PushRequest{"lookups[t].pairs": {Text: config.Text}, "never confirmed": {Number: bad}} {
			if _, err := n.Push(t.Context(), q); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("Push(%+v) = %v, want an error with %q", q, err, want)
			}
		}
		expectRuns(t, 1, n)
	})
}

// A trial survives the renumbering of the items when a backup is restored.
func TestTrialIsRecognizedAfterRestore(t *testing.T) {
	n := &fakeNode{c: &fakeCluster{}}
	n.m.Items = []control.Item{
		{Name: configItem, Number: 2, Label: "good"},
		{Name: trialItem, Number: 3, Label: `{"digest":"new","after":900}`},
		{Name: configItem, Number: 4, Label: "new"},
	}
	if h := (&Manager{o: Options{Node: n}}).history(); !h.isOnTrial() {
		t.Errorf("history = %+v, want configuration 4 on trial", h)
	}
}

// A later trial does not make an unconfirmed configuration a valid target for a rollback.
func TestRollbackRefusesEarlierTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, 1).nodes[0]
		n.mustPush(sharedText(1), 0)
		undone := n.mustPush(sharedText(2), 0).Pushed.Number
		if err := n.rollback(); err != nil {
			t.Fatal(err)
		}
		bad := n.mustPush(sharedText(3), 5).Pushed.Number
		time.Sleep(6 * time.Second)
		n.mustPush(sharedText(4), 5)
		time.Sleep(6 * time.Second)
		if _, err := n.Push(t.Context(), api.PushRequest{Number: bad, By: "ann"}); err == nil || !strings.Contains(err.Error(), "never confirmed") {
			t.Errorf("rollback to an unconfirmed configuration = %v, want a refusal", err)
		}
		expectRuns(t, 1, n)
		for _, q := range []api.PushRequest{{Number: undone, By: "ann"}, {Number: bad, Force: true, By: "ann"}} {
			if _, err := n.Push(t.Context(), q); err != nil {
				t.Errorf("Push(%+v) = %v, want success", q, err)
			}
		}
	})
}

// A command that derives its push from the current configuration must not discard a push that it has not seen.
func TestPushAfterAnotherIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		first := c.nodes[0].mustPush(sharedText(1), 0).Pushed.Number
		if _, err := c.nodes[1].Push(t.Context(), api.PushRequest{Text: sharedText(2), ExpectedNumber: new(uint64(0))}); !errors.Is(err, errConcurrentPush) {
			t.Errorf("Push() on an outdated basis = %v, want it rejected", err)
		}
		expectRuns(t, 1, c.nodes...)
		if _, err := c.nodes[1].Push(t.Context(), api.PushRequest{Text: sharedText(2), ExpectedNumber: &first}); err != nil {
			t.Fatal(err)
		}
		expectRuns(t, 2, c.nodes...)
	})
}
