package limit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/rpc"
)

// testCluster is three nodes that use one account.
type testCluster struct {
	nodes []*LoginBudget
	// accepts says whether a host accepts a password. Otherwise the login fails, and permanently unless temporary is set.
	accepts   func(host, password string) bool
	temporary bool
	failures  atomic.Int64
}

func inCluster(t *testing.T, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{accepts: func(_, password string) bool { return password == "new" }}
		names := []string{"n1", "n2", "n3"}
		handlers := map[string]rpc.Handlers{}
		for i, name := range names {
			handlers[name] = rpc.Handlers{}
			send := func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
				return handlers[node][method](ctx, name, request)
			}
			c.nodes = append(c.nodes, NewLoginBudget())
			c.nodes[i].Share(handlers[name], send, func() []string { return slices.Concat(names[:i], names[i+1:]) })
		}
		test(t, c)
	})
}

// logIn opens five connections at once from each node in turn. Each tries the hosts in order. It returns the number
// of nodes that have logged in.
func (c *testCluster) logIn(ctx context.Context, why Purpose, password string, hosts int) (nodes int) {
	for _, b := range c.nodes {
		var accepted atomic.Bool
		var connections sync.WaitGroup
		for range 5 {
			connections.Go(func() {
				for i := 0; i < hosts && !accepted.Load(); i++ {
					l := Login{User: "relay", Secrets: []string{password}, Host: fmt.Sprint("h", i)}
					if b.Try(ctx, l, why, func() *LoginFailure { return c.authenticate(l) }) == nil {
						accepted.Store(true)
					}
				}
			})
		}
		connections.Wait()
		if accepted.Load() {
			nodes++
		}
	}
	return nodes
}

func (c *testCluster) authenticate(l Login) *LoginFailure {
	time.Sleep(100 * time.Millisecond)
	if c.accepts(l.Host, l.Secrets[0]) {
		return nil
	}
	c.failures.Add(1)
	return &LoginFailure{Err: errors.New("no"), Rejected: !c.temporary}
}

// keepTrying logs in with the old password every five seconds, and returns the last result of logIn.
func (c *testCluster) keepTrying(ctx context.Context, why Purpose, hosts int, period time.Duration) (nodes int) {
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(5 * time.Second) {
		nodes = c.logIn(ctx, why, "old", hosts)
	}
	return nodes
}

func TestFailedLoginsOfACluster(t *testing.T) {
	var mail Purpose
	for _, x := range []struct {
		why    Purpose
		hosts  int
		period time.Duration
		want   int64
	}{
		{mail, 1, 50 * time.Second, 3},
		{mail, 1, 4 * time.Minute, 4},
		{mail, 1, 18 * time.Minute, 5},
		{mail, 1, time.Hour, 8},
		{mail, 2, 12 * time.Minute, 6},
		{mail, 5, 12 * time.Minute, 6},
		{WithCheckLogin(), 5, 55 * time.Minute, 3},
		{WithCheckLogin(), 1, 150 * time.Minute, 5},
		{WithCheckLogin(), 5, 150 * time.Minute, 5},
	} {
		inCluster(t, func(t *testing.T, c *testCluster) {
			c.keepTrying(t.Context(), x.why, x.hosts, x.period)
			if got := c.failures.Load(); got != x.want {
				t.Errorf("%d hosts have seen %d failures in %s, want %d", x.hosts, got, x.period, x.want)
			}
			if c.logIn(t.Context(), x.why, "new", x.hosts) != 3 {
				t.Error("the new password was not tried at once")
			}
		})
	}
}

func TestAllNodesNoticeARepairAtTheServer(t *testing.T) {
	for name, notice := range map[string]func(context.Context, *testCluster){
		"mail":          func(ctx context.Context, c *testCluster) { c.keepTrying(ctx, Purpose{}, 1, mailLoginPause) },
		"test delivery": func(ctx context.Context, c *testCluster) { c.logIn(ctx, WithOperatorLogin(), "old", 1) },
		"queue retry": func(_ context.Context, c *testCluster) {
			c.nodes[0].Resume(func(host string) bool { return host == "h0" })
		},
	} {
		inCluster(t, func(t *testing.T, c *testCluster) {
			c.keepTrying(t.Context(), Purpose{}, 1, 2*time.Minute)
			c.accepts = func(_, _ string) bool { return true }
			notice(t.Context(), c)
			if got := c.logIn(t.Context(), Purpose{}, "old", 1); got != 3 {
				t.Errorf("after %s, %d nodes log in", name, got)
			}
		})
	}
}

func TestMailFailsOverFromAHostThatRejectsThePassword(t *testing.T) {
	for working, within := range []time.Duration{time.Second, time.Second, 2 * mailLoginPause} {
		inCluster(t, func(t *testing.T, c *testCluster) {
			c.accepts = func(host, _ string) bool { return host == fmt.Sprint("h", working) }
			if got := c.keepTrying(t.Context(), Purpose{}, 3, within); got != 3 {
				t.Errorf("%d nodes log in at host %d", got, working)
			}
		})
	}
}

func TestTemporaryFailuresDelayMailByAtMostAMinute(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.temporary = true
		c.keepTrying(t.Context(), Purpose{}, 1, 30*time.Minute)
		c.accepts = func(_, _ string) bool { return true }
		if got := c.keepTrying(t.Context(), Purpose{}, 1, 70*time.Second); got != 3 || c.failures.Load() > 3*40 {
			t.Errorf("%d nodes log in after %d failures", got, c.failures.Load())
		}
	})
}
