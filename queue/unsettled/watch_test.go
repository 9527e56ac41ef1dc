package unsettled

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

// A message was told 451 so long ago that it cannot be withdrawn any more. It goes out, and when it has
// ended, who has it is put on record as in doubt. A restart in between finds it in the file.
func TestWhatWasToldLongAgoIsInDoubtInTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := mail.NewMessageID(time.Now().Add(-state.KeyTime), 1, [5]byte{1})
		ends := time.Now().Add(3 * time.Hour)
		doubted := 0
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		l := New(Options{
			File: filepath.Join(t.TempDir(), File),
			Shards: proposals(func(_ context.Context, g event.Group) batch.Verdict {
				open := time.Now().Before(ends)
				switch g.Events[0].(type) {
				case *event.Doubted:
					if !open {
						doubted++
						return batch.Verdict{Result: state.Applied}
					}
				case *event.Removed, *event.Abandoned:
					if open {
						return batch.Verdict{Result: state.Stale}
					}
				}
				return batch.Verdict{Result: state.Unknown}
			}),
			Gone:  func(mail.MessageID) bool { return false },
			Freed: func(uint16, []mail.MessageID) {},
			Spawn: func(f func(context.Context)) bool {
				running.Go(func() { f(ctx) })
				return true
			},
			Log: slog.New(slog.DiscardHandler),
		})
		l.Keep(&event.Accepted{ID: id})
		time.Sleep(time.Minute)
		if l.Has(id) {
			t.Error("it is kept back for ever")
		}
		if info, err := os.Stat(l.o.File); err != nil || info.Size() == 0 {
			t.Errorf("the file has forgotten it: %v", err)
		}
		time.Sleep(4 * time.Hour)
		if doubted != 1 {
			t.Errorf("put on record as in doubt %d times", doubted)
		}
		if info, err := os.Stat(l.o.File); err != nil || info.Size() > 0 {
			t.Errorf("the file still has it: %v", err)
		}
		end()
		running.Wait()
	})
}
