package intake

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// If a shard is slow, clients wait for capacity, and those that time out are rejected before anything is
// proposed. No client gets 451 for a message that is in flight.
func TestMessagesWaitForCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100_000
		link := make(chan struct{}, 1) // a link that takes 250 ms per message
		var proposed, peak atomic.Int64
		var inFlight [3]atomic.Int64 // bytes in flight to each shard
		s := &shards{verdict: func(shard uint16, _ event.Event) batch.Verdict {
			proposed.Add(1)
			peak.Store(max(peak.Load(), inFlight[shard].Add(size)))
			link <- struct{}{}
			time.Sleep(time.Second / 4)
			<-link
			inFlight[shard].Add(-size)
			return batch.Verdict{Result: state.Applied}
		}}
		n := New(s.options(t))
		var accepted, refused atomic.Int64
		var sessions sync.WaitGroup
		for range 300 {
			sessions.Go(func() {
				u, err := n.Begin(t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
				if err != nil {
					t.Error(err)
					return
				}
				write(t, u, size)
				switch _, err := u.Commit(Submission{}); {
				case err == nil:
					accepted.Add(1)
				case errors.Is(err, ErrUnavailable):
					refused.Add(1)
				default:
					t.Error(err)
				}
			})
		}
		sessions.Wait()
		if proposed.Load() != accepted.Load() || accepted.Load() < 60 || refused.Load() < 100 || peak.Load() > maxInFlightBytes {
			t.Errorf("%d proposed, peak %d bytes, %d accepted, %d rejected; want all proposed ones accepted (at least 60), at least 100 rejected, and a peak within maxInFlightBytes",
				proposed.Load(), peak.Load(), accepted.Load(), refused.Load())
		}
	})
}

// Small messages do not wait behind the parts of large ones.
func TestLargeMessagesDoNotBlockSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shards{verdict: func(_ uint16, ev event.Event) batch.Verdict {
			if ev.Kind() == event.KindBodyPart {
				time.Sleep(5 * time.Second)
			}
			return batch.Verdict{Result: state.Applied}
		}}
		n := New(s.options(t))
		submit := func(size int) {
			u, err := n.Begin(t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
			if err != nil {
				t.Error(err)
				return
			}
			write(t, u, size)
			if _, err := u.Commit(Submission{}); err != nil {
				t.Error(err)
			}
		}
		var sessions sync.WaitGroup
		for range 50 {
			sessions.Go(func() { submit(4 * event.MaxPartBytes) })
		}
		time.Sleep(time.Second)
		start := time.Now()
		submit(1000)
		if elapsed := time.Since(start); elapsed > 0 {
			t.Errorf("a small message waited for %v, want no wait", elapsed)
		}
		sessions.Wait()
	})
}

// A message goes to another shard if its first shard has no capacity because the leader hangs.
func TestMessageAvoidsShardWithoutCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shards{verdict: func(shard uint16, _ event.Event) batch.Verdict {
			if shard == 1 {
				time.Sleep(time.Minute)
			}
			return batch.Verdict{Result: state.Applied}
		}}
		n := New(s.options(t))
		submit := func() (mail.MessageID, error) {
			u, err := n.Begin(t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
			if err != nil {
				return "", err
			}
			write(t, u, 200_000)
			return u.Commit(Submission{})
		}
		var sessions sync.WaitGroup
		for range maxInFlightBytes / 200_000 {
			sessions.Go(func() { _, _ = submit() })
		}
		synctest.Wait()
		if id, err := submit(); err != nil || id.Shard() != 2 {
			t.Errorf("submit() = shard %d, %v, want shard 2", id.Shard(), err)
		}
		sessions.Wait()
	})
}
