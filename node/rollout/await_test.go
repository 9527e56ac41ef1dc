package rollout

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/wire"
)

func TestPushWaitsForNodeThatIsStillLoading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		slow := c.nodes[2]
		var once sync.Once
		slow.atStep.Store(new(func() {
			if slow.switching.Load() {
				once.Do(func() { time.Sleep(3 * applyTimeout) })
			}
		}))
		for _, n := range c.nodes[0].mustPush(sharedText(1), 0).Nodes {
			if !n.Active {
				t.Errorf("the push has not waited for %+v", n)
			}
		}
	})
}

func TestPushDoesNotWaitForNodeThatGoesDown(t *testing.T) {
	for _, method := range []string{string(methodCheck), string(methodState)} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCluster(t, 3)
			c.nodes[0].mustPush(sharedText(1), 0)
			hung := c.nodes[2]
			hung.handlers[method] = func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
				hung.unannounced.Store(true)
				<-ctx.Done()
				return nil, wire.ErrUnreachable
			}
			start := time.Now()
			out, err := c.nodes[0].Push(t.Context(), api.PushRequest{Text: sharedText(2), By: "ann"})
			if err != nil || !out.Nodes[0].Active || !out.Nodes[2].Down || time.Since(start) > applyTimeout/2 {
				t.Errorf("if %s hangs, Push() = %+v, %v after %v", method, out, err, time.Since(start))
			}
		})
	}
}
