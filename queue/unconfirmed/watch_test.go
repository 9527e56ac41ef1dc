package unconfirmed

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A message that got 451 too long ago to be withdrawn is delivered, and its recipients are then recorded as in
// doubt. Until then it stays in the file, for a restart.
func TestOld451IsEventuallyRecordedAsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := mail.NewMessageID(time.Now().Add(-state.DeduplicationTTL), 1, [5]byte{1})
		ends := time.Now().Add(3 * time.Hour)
		inDoubt := 0
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		l := New(Options{
			File: filepath.Join(t.TempDir(), FileName),
			Shards: proposals(func(_ context.Context, g event.Group) batch.Verdict {
				open := time.Now().Before(ends)
				switch g.Events[0].(type) {
				case *event.InDoubt:
					if !open {
						inDoubt++
						return batch.Verdict{Result: state.Applied}
					}
				case *event.Removed, *event.Abandoned:
					if open {
						return batch.Verdict{Result: state.Stale}
					}
				}
				return batch.Verdict{Result: state.UnknownMessage}
			}),
			IsShardGone: func(mail.MessageID) bool { return false },
			OnReleased:  func(uint16, []mail.MessageID) {},
			Spawn: func(f func(context.Context)) bool {
				running.Go(func() { f(ctx) })
				return true
			},
			Log: slog.New(slog.DiscardHandler),
		})
		l.WithholdUnconfirmed(&event.Accepted{ID: id})
		time.Sleep(time.Minute)
		if l.Has(id) {
			t.Error("Has() = true for a message that can no longer be withdrawn")
		}
		if info, err := os.Stat(l.o.File); err != nil || info.Size() == 0 {
			t.Errorf("the file is empty or unreadable while the message is queued: %v", err)
		}
		time.Sleep(4 * time.Hour)
		synctest.Wait()
		if inDoubt != 1 {
			t.Errorf("Doubted was committed %d times, want once", inDoubt)
		}
		if info, err := os.Stat(l.o.File); err != nil || info.Size() > 0 {
			t.Errorf("the file is not empty, or unreadable, after the message completed: %v", err)
		}
		end()
		running.Wait()
	})
}
