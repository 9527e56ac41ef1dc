package oauth

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The server accepts each refresh token only once, so the last step fails unless the cluster has received the newest.
func TestLastNodeUsesTheRefreshTokenAndHandsItBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		k, stop := b.start("n1", 0)
		b.requireValidToken(k)
		time.Sleep(time.Second)
		stop()
		var isLast atomic.Bool
		isLast.Store(true)
		k.o.IsLastNode = isLast.Load
		stop = b.run(k.Run)
		version := b.node.Map().Version
		b.requireValidTokenFor(2*life, k)
		b.requests(4, 5)
		if b.node.Map().Version != version {
			t.Error("the last node has written to the cluster")
		}
		isLast.Store(false)
		time.Sleep(5 * time.Second)
		stop()
		other, _ := b.start("n2", 0)
		b.requireValidTokenFor(life, other)
	})
}

// The returning node finds the cluster's token expired before the last node has stored the one that replaced it.
func TestReturningNodeAwaitsTheLastNodesRefreshToken(t *testing.T) {
	for name, test := range map[string]struct {
		delay   time.Duration
		refused bool
	}{
		"stored soon":  {delay: 10 * time.Second},
		"never stored": {delay: leaseDuration + 5*time.Second, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t)
				last, stop := b.start("n1", 0)
				b.requireValidToken(last)
				time.Sleep(time.Second)
				stop()
				var isLast atomic.Bool
				isLast.Store(true)
				last.o.IsLastNode = isLast.Load
				b.run(last.Run)
				time.Sleep(life/2 + 5*time.Second)

				returning := b.newManager("n2", 0)
				returning.o.Others = func() []string { return []string{"n1"} }
				returning.o.Call = func(ctx context.Context, _, method string, request []byte) ([]byte, error) {
					return last.Handlers()[method](ctx, "n2", request)
				}
				b.run(returning.Run)
				time.Sleep(test.delay)
				isLast.Store(false)
				time.Sleep(5 * time.Second)
				b.requireValidToken(returning)
				if requests, granted := b.server.Requests(); (len(requests) > granted) != test.refused {
					t.Errorf("%d of %d requests were granted", granted, len(requests))
				}
			})
		})
	}
}
