package intake

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	metricnoop "go.opentelemetry.io/otel/metric/noop"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/unconfirmed"
)

// shards is a fake batch.Shards whose verdicts are scripted.
type shards struct {
	mu      sync.Mutex
	verdict func(shard uint16, ev event.Event) batch.Verdict
	placed  error
	events  []event.Event
	running sync.WaitGroup
}

func applied(uint16, event.Event) batch.Verdict { return batch.Verdict{Result: state.Applied} }

func (s *shards) options(t *testing.T) Options {
	var seq atomic.Uint64
	return Options{
		ChooseShard: func(avoid map[uint16]bool) (uint16, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, shard := range []uint16{1, 2} {
				if !avoid[shard] {
					return shard, s.placed
				}
			}
			return 1, s.placed
		},
		Shards: s,
		NewID: func(shard uint16) mail.MessageID {
			return mail.NewMessageID(time.Now(), shard, [5]byte{byte(seq.Add(1))})
		},
		NewSubmitter:  func() event.Submitter { return event.Submitter{Seq: seq.Add(1)} },
		Spawn:         func(f func(context.Context)) bool { s.running.Go(func() { f(context.Background()) }); return true },
		Replies:       unconfirmed.New(unconfirmed.Options{Spawn: func(func(context.Context)) bool { return false }}),
		Digests:       new(content.Digests),
		SubmitTimeout: 30 * time.Second,
		UploadTimeout: time.Hour,
		SpoolDir:      t.TempDir(),
		Log:           slog.New(slog.DiscardHandler),
		Tracer:        tracenoop.NewTracerProvider().Tracer(""),
		Meter:         metricnoop.NewMeterProvider().Meter(""),
	}
}

// Propose implements batch.Shards.
func (s *shards) Propose(_ context.Context, shard uint16, g event.Group) batch.Verdict {
	s.mu.Lock()
	ev := g.Events[0]
	if part, ok := ev.(*event.BodyPart); ok { // its buffer is reused
		ev = &event.BodyPart{Submitter: part.Submitter, N: part.N, Content: bytes.Clone(part.Content)}
	}
	s.events = append(s.events, ev)
	verdict := s.verdict
	s.mu.Unlock()
	return verdict(shard, g.Events[0])
}

// RoundTrip implements batch.Shards.
func (s *shards) RoundTrip(uint16) time.Duration { return 0 }

// Commit implements batch.Shards. This node leads no shard.
func (s *shards) Commit(context.Context, uint16, uint64, []byte) ([]state.Result, error) {
	return nil, batch.ErrNoLeader
}

func (s *shards) count(kind event.Kind) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, ev := range s.events {
		if ev.Kind() == kind {
			n++
		}
	}
	return n
}

func begin(t *testing.T, o Options) *Upload {
	t.Helper()
	u, err := New(o).Begin(t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func write(t *testing.T, u *Upload, n int) {
	t.Helper()
	if _, err := u.Write(bytes.Repeat([]byte("x"), n)); err != nil {
		t.Fatal(err)
	}
}

// PROTOCOL 11: the owning session renews.
func TestASlowUploadIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shards{verdict: applied}
		u := begin(t, s.options(t))
		write(t, u, event.MaxPartBytes+1)
		for range 12 {
			time.Sleep(5 * time.Minute)
			write(t, u, 1)
		}
		if _, err := u.Commit(Submission{}); err != nil {
			t.Fatal(err)
		}
		if n := s.count(event.KindRenewed); n != 3 {
			t.Errorf("renewed %d times in an hour, want 3", n)
		}
	})
}

// A message of up to MaxPartBytes bytes is one entry. A larger one is split into parts.
func TestPartsBeginBeyondTheLargestEntry(t *testing.T) {
	for size, parts := range map[int]int{event.MaxPartBytes - 20: 0, event.MaxPartBytes - 19: 2, 3*event.MaxPartBytes - 20: 3} {
		s := &shards{verdict: applied}
		u := begin(t, s.options(t))
		write(t, u, size)
		if _, err := u.Commit(Submission{}); err != nil {
			t.Fatal(err)
		}
		if n := s.count(event.KindBodyPart); n != parts {
			t.Errorf("%d bytes: %d parts, want %d", size, n, parts)
		}
		a := s.events[len(s.events)-1].(*event.Accepted)
		if a.Size != int64(size+20) || int(a.Parts) != parts || (parts == 0) != (len(a.Content) > 0) {
			t.Errorf("%d bytes written: Accepted has size %d in %d parts, want the ID's 20 bytes more, and inline content only without parts", size, a.Size, a.Parts)
		}
	}
}

// A buffer that may still be proposed is not reused for later messages.
func TestMemoryOfAnUnknownOutcomeIsNotUsedAgain(t *testing.T) {
	stuck := map[*event.BodyPart][]byte{} // and their content at the time
	var mu sync.Mutex
	s := &shards{verdict: func(shard uint16, ev event.Event) batch.Verdict {
		part, ok := ev.(*event.BodyPart)
		if !ok || shard != 1 {
			return batch.Verdict{Result: state.Applied}
		}
		mu.Lock()
		defer mu.Unlock()
		stuck[part] = bytes.Clone(part.Content)
		return batch.Verdict{Err: context.DeadlineExceeded}
	}}
	n := New(s.options(t))
	for _, letter := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		u, err := n.Begin(t.Context(), nil, nil, func(mail.MessageID) []byte { return nil })
		if err == nil {
			_, err = u.Write(bytes.Repeat([]byte(letter), 2*event.MaxPartBytes))
		}
		if err == nil {
			_, err = u.Commit(Submission{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for part, before := range stuck {
		if !bytes.Equal(part.Content, before) {
			t.Fatal("a part with an unknown outcome was overwritten")
		}
	}
	if len(stuck) < 8 {
		t.Errorf("%d parts had an unknown outcome, want at least 8", len(stuck))
	}
}

// A session's memory is bounded: Write blocks while the shard does.
func TestWriteWaitsForTheShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		s := &shards{verdict: func(uint16, event.Event) batch.Verdict {
			<-gate
			return batch.Verdict{Result: state.Applied}
		}}
		u := begin(t, s.options(t))
		written := make(chan struct{})
		go func() {
			defer close(written)
			write(t, u, 10*event.MaxPartBytes)
		}()
		synctest.Wait()
		if n := s.count(event.KindBodyPart); n != maxPartsInFlight {
			t.Errorf("%d parts in flight, want %d", n, maxPartsInFlight)
		}
		close(gate)
		<-written
		if _, err := u.Commit(Submission{}); err != nil {
			t.Error(err)
		}
	})
}

// Concurrent large uploads wait for each other, instead of overloading the shard and restarting.
func TestConcurrentUploadsWaitForCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inFlight, peak atomic.Int64
		s := &shards{verdict: func(_ uint16, ev event.Event) batch.Verdict {
			if part, ok := ev.(*event.BodyPart); ok {
				n := inFlight.Add(int64(len(part.Content)))
				peak.Store(max(peak.Load(), n))
				time.Sleep(time.Millisecond)
				inFlight.Add(-int64(len(part.Content)))
			}
			return batch.Verdict{Result: state.Applied}
		}}
		n := New(s.options(t))
		var sessions sync.WaitGroup
		for range 50 {
			sessions.Go(func() {
				u, err := n.Begin(t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte(id) })
				if err != nil {
					t.Error(err)
					return
				}
				write(t, u, 4*event.MaxPartBytes)
				if _, err := u.Commit(Submission{}); err != nil {
					t.Error(err)
				}
			})
		}
		sessions.Wait()
		if n := peak.Load(); n > maxInFlightBytes || n < maxInFlightBytes/2 {
			t.Errorf("peak bytes in flight = %d, want between half of maxInFlightBytes and all of it", n)
		}
	})
}

// Committed parts are released, so a large message uses no more than the spool's memory.
func TestCommittedPartsAreReleased(t *testing.T) {
	s := &shards{verdict: applied}
	u := begin(t, s.options(t))
	defer u.Abort()
	for range 2 * content.MaxSpoolMemoryBytes / event.MaxPartBytes {
		write(t, u, event.MaxPartBytes)
		s.mu.Lock()
		s.events = nil
		s.mu.Unlock()
	}
	u.placement.running.Wait()
	if held := len(u.placement.committed) * event.MaxPartBytes; held > content.MaxSpoolMemoryBytes || held == 0 {
		t.Errorf("%d MB of a %d MB message are in memory, want some but at most spool.Memory", held>>20, 2*content.MaxSpoolMemoryBytes>>20)
	}
}

// refusing makes shard 1 return v for events of a kind.
func refusing(kind event.Kind, v batch.Verdict) func(uint16, event.Event) batch.Verdict {
	return func(shard uint16, ev event.Event) batch.Verdict {
		if shard == 1 && ev.Kind() == kind {
			return v
		}
		return batch.Verdict{Result: state.Applied}
	}
}

// A message that was accepted and then withdrawn for lack of a second zone has a known outcome, so another
// shard may accept it.
func TestWithdrawnMessageMovesToAnotherShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queried atomic.Bool // whether Abandoned was proposed
		s := &shards{verdict: func(shard uint16, ev event.Event) batch.Verdict {
			switch {
			case shard != 1:
				return batch.Verdict{Result: state.Applied}
			case ev.Kind() == event.KindAbandoned:
				queried.Store(true)
				return batch.Verdict{Result: state.Stale}
			case queried.Load():
				return batch.Verdict{Result: state.Abandoned}
			}
			return batch.Verdict{Err: context.DeadlineExceeded}
		}}
		u := begin(t, s.options(t))
		write(t, u, 1)
		if id, err := u.Commit(Submission{}); err != nil || id.Shard() != 2 {
			t.Errorf("Commit() = %q, %v, want an ID of shard 2", id, err)
		}
	})
}

// The content arrives intact, wherever and however often an upload restarts.
func TestNothingIsLostOnTheWayToAnotherShard(t *testing.T) {
	moved := 0
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			bad := map[int]bool{random.IntN(4): true, random.IntN(8): true, random.IntN(12): true}
			var n atomic.Int64
			s := &shards{verdict: func(uint16, event.Event) batch.Verdict {
				if bad[int(n.Add(1))-1] {
					return batch.Verdict{Err: batch.ErrNoLeader}
				}
				return batch.Verdict{Result: state.Applied}
			}}
			u := begin(t, s.options(t))
			content := make([]byte, random.IntN(5*event.MaxPartBytes))
			for i := range content {
				content[i] = byte(i / 1000)
			}
			for rest := bytes.Clone(content); len(rest) > 0; {
				n := min(len(rest), random.IntN(2*event.MaxPartBytes))
				if _, err := u.Write(rest[:n]); err != nil {
					t.Fatal(err)
				}
				clear(rest[:n]) // like a caller that reuses its buffer
				rest = rest[n:]
			}
			id, err := u.Commit(Submission{})
			if err != nil {
				t.Fatal(err)
			}
			s.running.Wait()
			if got, want := s.content(id), string(id)+string(content); got != want {
				t.Errorf("seed %d: %d bytes arrived, want %d matching ones", seed, len(got), len(want))
			}
			if id.Shard() == 2 {
				moved++
			}
		})
	}
	if moved == 0 {
		t.Error("no upload switched shards, so the test proves nothing")
	}
}

// content returns the content of the message as it was accepted.
func (s *shards) content(id mail.MessageID) string {
	var a *event.Accepted
	for _, ev := range s.events {
		if accepted, ok := ev.(*event.Accepted); ok && accepted.ID == id {
			a = accepted
		}
	}
	parts := make([]string, a.Parts)
	for _, ev := range s.events {
		if part, ok := ev.(*event.BodyPart); ok && part.Submitter == a.Submitter {
			parts[part.N] = string(part.Content)
		}
	}
	return string(a.Content) + strings.Join(parts, "")
}

func TestFirstVerdictDeterminesFinalShard(t *testing.T) {
	unknown := errors.New("who knows")
	for _, c := range []struct {
		name    string
		verdict func(uint16, event.Event) batch.Verdict
		shard   uint16
		err     error
	}{
		{"a part was not proposed", refusing(event.KindBodyPart, batch.Verdict{Err: batch.ErrNoLeader}), 2, nil},
		{"a part is unknown", refusing(event.KindBodyPart, batch.Verdict{Err: unknown}), 2, nil},
		{"a part meets another upload", refusing(event.KindBodyPart, batch.Verdict{Result: state.Conflict}), 2, nil},
		{"not proposed", refusing(event.KindAccepted, batch.Verdict{Err: batch.ErrBusy}), 2, nil},
		{"the parts were swept", refusing(event.KindAccepted, batch.Verdict{Result: state.MissingParts}), 2, nil},
		{"the id is taken", refusing(event.KindAccepted, batch.Verdict{Result: state.Conflict}), 2, nil},
		{"a defect", refusing(event.KindAccepted, batch.Verdict{Result: state.Malformed}), 0, ErrUnavailable},
		{"abandoned", refusing(event.KindAccepted, batch.Verdict{Result: state.Abandoned}), 2, nil},
		{"unknown for ever", refusing(event.KindAccepted, batch.Verdict{Err: unknown}), 2, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &shards{verdict: c.verdict}
				u := begin(t, s.options(t))
				write(t, u, 2*event.MaxPartBytes)
				start := time.Now()
				id, err := u.Commit(Submission{})
				if !errors.Is(err, c.err) || id.Shard() != c.shard {
					t.Errorf("Commit() = %q on shard %d, %v, want shard %d, %v", id, id.Shard(), err, c.shard, c.err)
				}
				if elapsed := time.Since(start); elapsed > 35*time.Second {
					t.Errorf("Commit() took %v, want at most 35s", elapsed)
				}
				s.running.Wait()
			})
		})
	}
}

// If an Accepted event has an unknown outcome and then lacks its parts, the message is abandoned before
// another shard gets it.
func TestMissingPartsAfterAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		s := &shards{verdict: func(shard uint16, ev event.Event) batch.Verdict {
			if ev.Kind() != event.KindAccepted || shard == 2 {
				return batch.Verdict{Result: state.Applied}
			}
			if tries++; tries == 1 {
				return batch.Verdict{Err: errors.New("who knows")}
			}
			return batch.Verdict{Result: state.MissingParts}
		}}
		u := begin(t, s.options(t))
		write(t, u, 2*event.MaxPartBytes)
		if id, err := u.Commit(Submission{}); err != nil || id.Shard() != 2 || s.count(event.KindAbandoned) == 0 {
			t.Errorf("Commit() = %s, %v, want an ID of shard 2 after an Abandoned event", id, err)
		}
		s.running.Wait()
	})
}

// An upload fails within two seconds if no other shard is available.
func TestUploadFailsQuicklyWithoutAnotherShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shards{verdict: refusing(event.KindBodyPart, batch.Verdict{Err: batch.ErrNoLeader})}
		u := begin(t, s.options(t))
		s.mu.Lock()
		s.placed = ErrDiskFull
		s.mu.Unlock()
		start := time.Now()
		_, err := u.Write(make([]byte, 8*event.MaxPartBytes))
		if !errors.Is(err, ErrDiskFull) || time.Since(start) > 2*time.Second {
			t.Errorf("Write() = %v after %v, want ErrDiskFull within 2s", err, time.Since(start))
		}
		if _, again := u.Write(nil); !errors.Is(again, ErrDiskFull) {
			t.Errorf("next Write() = %v, want ErrDiskFull", again)
		}
		if _, err := u.Commit(Submission{}); !errors.Is(err, ErrDiskFull) {
			t.Errorf("Commit() = %v, want ErrDiskFull", err)
		}
		s.running.Wait()
	})
}

// Without a disk spool, a large message cannot switch shards, but is accepted as long as its shard works.
func TestUploadWithoutSpoolCannotSwitchShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, fails := range []bool{false, true} {
			s := &shards{verdict: applied}
			if fails {
				s.verdict = refusing(event.KindBodyPart, batch.Verdict{Err: batch.ErrNoLeader})
			}
			o := s.options(t)
			o.SpoolDir = filepath.Join(o.SpoolDir, "none")
			u := begin(t, o)
			_, err := u.Write(make([]byte, content.MaxSpoolMemoryBytes+1))
			if err == nil {
				_, err = u.Commit(Submission{})
			}
			u.Abort()
			if fails != errors.Is(err, ErrUnavailable) {
				t.Errorf("shard fails = %v: error = %v, want ErrUnavailable only if it fails", fails, err)
			}
			s.running.Wait()
		}
	})
}

func TestAnAbortedUploadIsAbandoned(t *testing.T) {
	s := &shards{verdict: applied}
	u := begin(t, s.options(t))
	write(t, u, 2*event.MaxPartBytes)
	u.Abort()
	u.Abort()
	s.running.Wait()
	if n := s.count(event.KindAbandoned); n != 1 {
		t.Errorf("Abandoned was proposed %d times, want once", n)
	}
	small := begin(t, s.options(t))
	write(t, small, 10)
	small.Abort()
	s.running.Wait()
	if n := s.count(event.KindAbandoned); n != 1 {
		t.Error("Abandoned was proposed for an upload that had proposed nothing")
	}
}

// Abandoned is retried, because a late part may share its entry and leave the outcome of both unknown.
func TestAbandonIsRetriedUntilCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures := 3
		s := &shards{verdict: func(_ uint16, ev event.Event) batch.Verdict {
			if ev.Kind() == event.KindAbandoned && failures > 0 {
				failures--
				return batch.Verdict{Err: errors.New("the outcome is not known")}
			}
			return batch.Verdict{Result: state.Applied}
		}}
		u := begin(t, s.options(t))
		write(t, u, 2*event.MaxPartBytes)
		u.Abort()
		s.running.Wait()
		if n := s.count(event.KindAbandoned); n != 4 {
			t.Errorf("Abandoned was proposed %d times, want 4", n)
		}
	})
}

// A shard that stalls and then rejects a message leaves enough time for another shard to accept it.
func TestStalledShardLeavesTimeForOthers(t *testing.T) {
	for name, unresponsive := range map[string]struct {
		kind event.Kind
		size int
	}{"a part": {event.KindBodyPart, 2 * event.MaxPartBytes}, "all of it": {event.KindAccepted, 10}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var rejections atomic.Int32
				s := &shards{verdict: func(shard uint16, ev event.Event) batch.Verdict {
					if shard == 1 && ev.Kind() == unresponsive.kind {
						time.Sleep(2500 * time.Millisecond)
						return batch.Verdict{Err: batch.ErrBusy}
					}
					if rejections.Add(1) < 3 && shard == 2 {
						return batch.Verdict{Err: batch.ErrNoLeader} // it is electing a leader
					}
					return batch.Verdict{Result: state.Applied}
				}}
				u := begin(t, s.options(t))
				write(t, u, unresponsive.size)
				if id, err := u.Commit(Submission{}); err != nil || id.Shard() != 2 {
					t.Errorf("Commit() = %q on shard %d, %v, want shard 2", id, id.Shard(), err)
				}
				s.running.Wait()
			})
		})
	}
}

// Shards that reject immediately are retried with a pause.
func TestRejectingShardsAreRetriedWithPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queried := 0
		s := &shards{verdict: func(uint16, event.Event) batch.Verdict {
			if queried++; queried > 1000 {
				return batch.Verdict{Result: state.Applied} // otherwise virtual time would never advance
			}
			return batch.Verdict{Err: batch.ErrNoLeader}
		}}
		u := begin(t, s.options(t))
		write(t, u, 10)
		if _, err := u.Commit(Submission{}); !errors.Is(err, ErrUnavailable) || queried > 100 {
			t.Errorf("Commit() = %v after %d proposals, want ErrUnavailable after at most 100", err, queried)
		}
	})
}

// A shard that has the message from an earlier submission, but cannot confirm it yet, is retried. Another
// shard would queue a duplicate.
func TestResubmissionStaysWithItsShard(t *testing.T) {
	for _, vouches := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			s := &shards{verdict: func(shard uint16, ev event.Event) batch.Verdict {
				switch {
				case shard != 1:
					t.Errorf("the message was proposed to shard %d, want only shard 1", shard)
				case vouches && time.Since(start) > 3*time.Second: // the shard confirms the message
				case ev.Kind() == event.KindAccepted:
					return batch.Verdict{Err: batch.ErrDuplicatePending}
				}
				return batch.Verdict{Result: state.Applied}
			}}
			u := begin(t, s.options(t))
			write(t, u, 1)
			if _, err := u.Commit(Submission{}); vouches && err != nil || !vouches && !errors.Is(err, ErrUnavailable) {
				t.Errorf("shard confirms = %v: Commit() = %v, want nil if it does and otherwise ErrUnavailable", vouches, err)
			}
		})
	}
}
