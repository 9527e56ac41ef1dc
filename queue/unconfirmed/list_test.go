package unconfirmed

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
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

// proposals is a batch.Shards that handles proposals with a function.
type proposals func(ctx context.Context, g event.Group) batch.Verdict

func (p proposals) Propose(ctx context.Context, _ uint16, g event.Group) batch.Verdict {
	return p(ctx, g)
}

// RoundTrip implements batch.Shards.
func (proposals) RoundTrip(uint16) time.Duration { return 0 }

func (proposals) Commit(context.Context, uint16, uint64, []byte) ([]state.Result, error) {
	return nil, batch.ErrNoLeader
}

// members simulates the other nodes, whose RPCs are handled by call.
type members struct {
	names []string
	alive bool
	call  func(ctx context.Context, node, method string) ([]byte, error)
}

func (m members) Others() []string { return slices.Clone(m.names) }

func (m members) Holders(uint16) []string { return m.Others() }

func (m members) Alive(string) bool { return m.alive }

func (m members) Call(ctx context.Context, node, method string, _ []byte) ([]byte, error) {
	return m.call(ctx, node, method)
}

func testID(shard uint16, n byte) mail.MessageID {
	return mail.NewMessageID(time.UnixMilli(1e12), shard, [5]byte{n})
}

// A new leader removes the messages that got 451 on other nodes, including an older version that has only one
// list. It does not wait for unresponsive or dead nodes.
func TestRecall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var removed []mail.MessageID
		own, other := []mail.MessageID{testID(1, 1), testID(1, 2)}, testID(2, 3)
		far := New(Options{Spawn: func(func(context.Context)) bool { return true }})
		for _, id := range append(own, other) {
			far.WithholdUnconfirmed(&event.Accepted{ID: id})
		}
		near := New(Options{
			OnReleased: func(uint16, []mail.MessageID) {},
			Members: members{names: []string{"silent", "dead", "far"}, call: func(ctx context.Context, node, method string) ([]byte, error) {
				switch node {
				case "silent":
					<-ctx.Done()
					return nil, ctx.Err()
				case "dead":
					return nil, errors.New("refused")
				}
				ids, _ := far.Serve(ctx, 1)
				if method == MethodAwaited {
					ids, _ = far.ServeAwaited(ctx, 1)
				}
				return json.Marshal(ids)
			}},
			Shards: proposals(func(_ context.Context, g event.Group) batch.Verdict {
				mu.Lock()
				defer mu.Unlock()
				if g.Events[0].Kind() == event.KindRemoved {
					removed = append(removed, g.ID)
				}
				return batch.Verdict{Result: state.Applied}
			}),
			Spawn: func(f func(context.Context)) bool {
				go f(t.Context())
				return true
			},
			Log: slog.New(slog.DiscardHandler),
		})
		start := time.Now()
		near.CollectUnconfirmed(t.Context(), 1)
		if elapsed := time.Since(start); elapsed > downNodeTimeout {
			t.Errorf("CollectUnconfirmed() took %v, want at most recallTime", elapsed)
		}
		slices.Sort(removed)
		if want := own; !slices.Equal(removed, want) {
			t.Errorf("removed %v, want %v", removed, want)
		}
	})
}

// A closed list blocks no messages, and an open one has a size limit.
func TestKeepIsLimited(t *testing.T) {
	closed := New(Options{Spawn: func(func(context.Context)) bool { return false }})
	closed.WithholdUnconfirmed(&event.Accepted{ID: testID(1, 1)})
	if closed.Has(testID(1, 1)) {
		t.Error("Has() = true on a closed list")
	}
	full := New(Options{Spawn: func(func(context.Context)) bool { return true }})
	for n := range maxMessages + 1 {
		full.WithholdUnconfirmed(&event.Accepted{ID: mail.NewMessageID(time.UnixMilli(int64(n)), 1, [5]byte{})})
	}
	if n := full.Len(); n != maxMessages {
		t.Errorf("Len() = %d, want %d", n, maxMessages)
	}
}

// A recalled message that a new leader could not remove in time stays blocked until it is removed.
func TestRecallBlocksMessagesUntilRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var slow atomic.Bool
		slow.Store(true)
		id := testID(1, 1)
		near := New(Options{
			OnReleased: func(uint16, []mail.MessageID) {},
			Members: members{names: []string{"far"}, call: func(_ context.Context, _, method string) ([]byte, error) {
				if method == MethodAwaited {
					return []byte("[]"), nil
				}
				return json.Marshal([]mail.MessageID{id})
			}},
			Shards: proposals(func(ctx context.Context, _ event.Group) batch.Verdict {
				if slow.Load() { // the shard is busy after a failover
					select {
					case <-ctx.Done():
					case <-time.After(time.Second):
					}
					return batch.Verdict{Err: errors.New("unknown")}
				}
				return batch.Verdict{Result: state.Applied}
			}),
			IsShardGone: func(mail.MessageID) bool { return false },
			Spawn: func(f func(context.Context)) bool {
				running.Go(func() { f(ctx) })
				return true
			},
			Log: slog.New(slog.DiscardHandler),
		})
		start := time.Now()
		near.CollectUnconfirmed(t.Context(), 1)
		if elapsed := time.Since(start); elapsed > downNodeTimeout {
			t.Errorf("CollectUnconfirmed() took %v, want at most recallTime", elapsed)
		}
		if !near.Has(id) {
			t.Error("Has() = false, so a message that got 451 could be claimed")
		}
		slow.Store(false)
		time.Sleep(5 * time.Second)
		if near.Has(id) {
			t.Error("Has() = true after the removal was committed")
		}
	})
}

// A leader that was paused and still leads queries the other nodes before delivering.
func TestPausedLeaderQueriesOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var jump atomic.Int64
		id, other := testID(1, 1), testID(1, 2)
		var keptBack atomic.Bool
		var freed atomic.Int32
		var l *List
		l = New(Options{
			OnReleased:    func(uint16, []mail.MessageID) { freed.Add(1) },
			SubmitTimeout: 30 * time.Second,
			Members: members{names: []string{"far"}, alive: true, call: func(_ context.Context, _, method string) ([]byte, error) {
				keptBack.Store(l.Has(other))
				if method == MethodAwaited {
					return []byte("[]"), nil
				}
				return json.Marshal([]mail.MessageID{id})
			}},
			Shards: proposals(func(context.Context, event.Group) batch.Verdict {
				return batch.Verdict{Err: errors.New("unknown")}
			}),
			IsShardGone: func(mail.MessageID) bool { return false },
			Spawn: func(f func(context.Context)) bool {
				go f(t.Context())
				return true
			},
			Log: slog.New(slog.DiscardHandler),
		})
		l.now = func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.RecollectAfterPauses(ctx, 1)
		time.Sleep(time.Minute)
		if freed.Load() > 0 {
			t.Error("Guard() queried the other nodes without a pause")
		}
		jump.Store(int64(40 * time.Second))
		time.Sleep(5 * time.Second)
		if !keptBack.Load() || freed.Load() != 1 {
			t.Errorf("blocked during the query = %v, freed %d times, want true and once", keptBack.Load(), freed.Load())
		}
		if !l.Has(id) || l.Has(other) {
			t.Errorf("Has() afterward = %v for the message that got 451 and %v for the other, want true and false", l.Has(id), l.Has(other))
		}
	})
}

// If a node stops responding, the messages that its clients wait for are blocked only for as long as those
// clients may wait.
func TestUnresponsiveNodeDoesNotBlockMessagesForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := testID(1, 1)
		var unresponsive atomic.Bool
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		l := New(Options{
			OnReleased:    func(uint16, []mail.MessageID) {},
			SubmitTimeout: 30 * time.Second,
			Members: members{names: []string{"far"}, alive: true, call: func(ctx context.Context, _, method string) ([]byte, error) {
				if unresponsive.Load() {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				if method == MethodAwaited {
					return json.Marshal([]mail.MessageID{id})
				}
				return []byte("[]"), nil
			}},
			Spawn: func(f func(context.Context)) bool {
				go f(ctx)
				return true
			},
			Log: slog.New(slog.DiscardHandler),
		})
		l.CollectUnconfirmed(ctx, 1)
		time.Sleep(time.Minute)
		if !l.Has(id) {
			t.Error("Has() = false while the client is waiting")
		}
		unresponsive.Store(true)
		time.Sleep(30 * time.Second)
		if !l.Has(id) {
			t.Error("Has() = false while the client may still be waiting")
		}
		time.Sleep(10 * time.Second)
		if l.Has(id) {
			t.Error("Has() = true after the client must have given up")
		}
	})
}
