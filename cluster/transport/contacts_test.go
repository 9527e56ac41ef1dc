package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A repeated failure is delayed until a retry is worthwhile or no longer needed.
func TestRepeatedAppendFailureIsDelayed(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(c *contacts, removed *atomic.Bool, done chan struct{})
	}{
		{"the peer answers", func(c *contacts, _ *atomic.Bool, _ chan struct{}) { c.recordReply("n2") }},
		{"a new term", func(c *contacts, _ *atomic.Bool, _ chan struct{}) { c.recordTerm(6) }},
		{"the peer is removed", func(_ *contacts, removed *atomic.Bool, _ chan struct{}) { removed.Store(true) }},
		{"closed", func(_ *contacts, _ *atomic.Bool, done chan struct{}) { close(done) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var all contacts
				all.recordTerm(5)
				var removed atomic.Bool
				member := func() bool { return !removed.Load() }
				done, held := make(chan struct{}), make(chan struct{})
				all.delayFailure("n2", 5, member, done) // the first failure returns at once
				go func() {
					defer close(held)
					all.delayFailure("n2", 5, member, done)
				}()
				time.Sleep(time.Minute)
				all.recordReply("n3")
				synctest.Wait()
				select {
				case <-held:
					t.Fatal("the second delayFailure() returned, want it to block")
				default:
				}
				c.end(&all, &removed, done)
				start := time.Now()
				<-held
				if latency := time.Since(start); latency > delayPollInterval {
					t.Errorf("delayFailure() blocked for another %v, want at most holdTick", latency)
				}
			})
		})
	}
}
