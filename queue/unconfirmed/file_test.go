package unconfirmed

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Messages that got 451 and are unresolved at shutdown are resumed by the next process, even if the file is
// truncated or corrupt.
func TestUnresolvedMessagesSurviveRestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "unsettled")
	submitter := event.Submitter{Node: "n1", Boot: 1<<64 - 1, Seq: 7}
	run := func(propose func(event.Group) batch.Verdict, f func(l *List)) {
		synctest.Test(t, func(t *testing.T) {
			ctx, end := context.WithCancel(t.Context())
			var running sync.WaitGroup
			l := New(Options{
				File:        file,
				Shards:      proposals(func(_ context.Context, g event.Group) batch.Verdict { return propose(g) }),
				IsShardGone: func(mail.MessageID) bool { return false },
				OnReleased:  func(uint16, []mail.MessageID) {},
				Spawn: func(f func(context.Context)) bool {
					running.Go(func() { f(ctx) })
					return true
				},
				Log: slog.New(slog.DiscardHandler),
			})
			if err := l.Resume(); err != nil {
				t.Fatal(err)
			}
			f(l)
			end()
			running.Wait()
		})
	}
	nobody := func(event.Group) batch.Verdict { return batch.Verdict{Err: errors.New("no leader")} }
	run(nobody, func(l *List) { l.WithholdUnconfirmed(&event.Accepted{ID: testID(1, 1), Submitter: submitter}) })
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, slices.Concat(make([]byte, 100_000), text, text[:20]), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	run(nobody, func(l *List) { l.WithholdUnconfirmed(&event.Accepted{ID: testID(2, 2), Submitter: submitter}) })
	var mu sync.Mutex
	var abandoned []mail.MessageID
	run(func(g event.Group) batch.Verdict {
		mu.Lock()
		defer mu.Unlock()
		if e, ok := g.Events[0].(*event.Abandoned); !ok || e.Submitter != submitter {
			t.Errorf("proposed %+v, want Abandoned with the original submitter", g.Events[0])
		}
		abandoned = append(abandoned, g.ID)
		return batch.Verdict{Result: state.Applied}
	}, func(l *List) {
		if !l.Has(testID(1, 1)) || !l.Has(testID(2, 2)) {
			t.Error("Has() = false for a resumed message, so it could be delivered")
		}
		time.Sleep(time.Minute)
		if n := l.Len(); n > 0 {
			t.Errorf("Len() = %d, want 0", n)
		}
	})
	slices.Sort(abandoned)
	if want := []mail.MessageID{testID(1, 1), testID(2, 2)}; !slices.Equal(abandoned, want) {
		t.Errorf("abandoned %v, want %v", abandoned, want)
	}
	if info, err := os.Stat(file); err != nil || info.Size() > 0 {
		t.Errorf("the file is not empty: %v, %v", info, err)
	}
}

// A closed queue cannot resolve messages, so the file keeps them for the next process.
func TestClosedQueueKeepsMessagesInFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "unsettled")
	l := New(Options{File: file, Spawn: func(func(context.Context)) bool { return false }, Log: slog.New(slog.DiscardHandler)})
	for n := range byte(3) {
		l.WithholdUnconfirmed(&event.Accepted{ID: testID(1, n)})
	}
	text, err := os.ReadFile(file)
	if n := bytes.Count(text, []byte(`"id"`)); n != 3 || err != nil {
		t.Errorf("%d of 3 are in the file, %v", n, err)
	}
}

// Messages that do not fit in memory stay in the file for the next process.
func TestFileKeepsMessagesBeyondMemoryLimit(t *testing.T) {
	l := New(Options{File: filepath.Join(t.TempDir(), "unsettled"), Log: slog.New(slog.DiscardHandler)})
	for n := range maxMessages {
		l.unconfirmed[mail.NewMessageID(time.UnixMilli(int64(n)), 1, [5]byte{})] = struct{}{}
	}
	l.WithholdUnconfirmed(&event.Accepted{ID: testID(2, 0)})
	clear(l.unconfirmed) // all others are resolved
	l.emptyFile()
	if text, err := os.ReadFile(l.o.File); err != nil || !bytes.Contains(text, []byte(testID(2, 0))) {
		t.Errorf("file = %q, %v, want the message that did not fit", text, err)
	}
}
