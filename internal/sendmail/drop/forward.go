package drop

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"quorumta/internal/sendmail/submit"
)

const (
	// between is how often a folder is looked at, and longestPause how long an account's mail rests
	// after nodes have taken none of it.
	between      = 2 * time.Second
	longestPause = time.Minute
	// atOnce is how many messages are sent at a time, and each how many of one account.
	atOnce = 16
	each   = 4
)

// Forwarder sends what waits in a folder as soon as nodes take it. Accounts do not wait for each
// other: neither for many messages, nor for those that nodes do not take.
type Forwarder struct {
	Folder Folder
	// Sender offers the mail of an account. It is called from several goroutines.
	Sender func(owner uint32) *submit.Sender
	Log    *slog.Logger

	// lock is held while this process forwards; it belongs to Run.
	lock *os.File
	// owners are the accounts of the files that were there the last time. Run and Once use it,
	// which are not called at once.
	owners map[string]uint32

	// done are the recipients who are settled, by the files that still name them.
	mu   sync.Mutex
	done map[string][]string
	// since is when a look left something in the folder, after none did; zero: none does.
	since time.Time
}

// Waiting is how long the folder has not been emptied, though there was mail in it; 0 where all
// mail goes.
func (f *Forwarder) Waiting(now time.Time) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.since.IsZero() {
		return 0
	}
	return now.Sub(f.since)
}

// watch notes whether a look has left something in the folder.
func (f *Forwarder) watch(left bool, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !left {
		f.since = time.Time{}
	} else if f.since.IsZero() {
		f.since = now
	}
}

// turn is when an account's mail is offered again. While busy is set, next and pause belong to the
// goroutine that offers it.
type turn struct {
	busy  atomic.Bool
	left  atomic.Bool // the last offer has left something
	next  time.Time
	pause time.Duration
}

// Run forwards until ctx ends. A folder that is not there is waited for, and so is another process
// that forwards from it.
func (f *Forwarder) Run(ctx context.Context) {
	if err := f.Folder.sweep(time.Now()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.Log.Warn("failed to remove incomplete files from the drop directory", "folder", f.Folder, "error", err)
	}
	defer func() {
		if f.lock != nil {
			_ = f.lock.Close()
		}
	}()
	room := semaphore.NewWeighted(atOnce)
	turns := map[uint32]*turn{}
	var offering sync.WaitGroup
	defer offering.Wait()
	tick := time.NewTicker(between)
	defer tick.Stop()
	for {
		waiting, err := f.look()
		left := err != nil
		for owner, names := range waiting {
			t := turns[owner]
			if t == nil {
				t = &turn{pause: between}
				turns[owner] = t
			}
			left = left || t.left.Load()
			if !t.busy.Load() && !time.Now().Before(t.next) {
				t.busy.Store(true)
				offering.Go(func() { f.take(ctx, room, t, names) })
			}
		}
		f.watch(left, time.Now())
		maps.DeleteFunc(turns, func(owner uint32, t *turn) bool { return waiting[owner] == nil && !t.busy.Load() })
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// take offers the messages of an account whose turn it is.
func (f *Forwarder) take(ctx context.Context, room *semaphore.Weighted, t *turn, names []string) {
	defer t.busy.Store(false)
	left, err := f.offer(ctx, room, names)
	t.left.Store(left > 0 || err != nil)
	if t.left.Load() {
		t.pause = min(2*t.pause, longestPause)
	} else {
		t.pause = between
	}
	t.next = time.Now().Add(t.pause)
}

// look finds what waits, unless another process forwards it.
func (f *Forwarder) look() (map[uint32][]string, error) {
	if f.lock == nil {
		var err error
		if f.lock, err = f.Folder.lock(); err != nil {
			f.Log.Error("failed to list the drop directory", "folder", f.Folder, "error", err)
			return nil, err
		}
	}
	if f.lock == nil {
		return nil, nil
	}
	return f.waiting()
}

// Once offers each message that waits, and returns how many still do.
func (f *Forwarder) Once(ctx context.Context) (left int, err error) {
	waiting, err := f.waiting()
	if err != nil {
		return 0, err
	}
	room := semaphore.NewWeighted(atOnce)
	var g errgroup.Group
	var all atomic.Int32
	for _, names := range waiting {
		g.Go(func() error {
			left, err := f.offer(ctx, room, names)
			all.Add(int32(left))
			return err
		})
	}
	err = g.Wait()
	return int(all.Load()), err
}

// waiting are the messages that wait, by the accounts that have sent them.
func (f *Forwarder) waiting() (map[uint32][]string, error) {
	all, err := f.Folder.Names()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		f.Log.Error("failed to list the drop directory", "folder", f.Folder, "error", err)
		return nil, err
	}
	owners, waiting := make(map[string]uint32, len(all)), map[uint32][]string{}
	for _, name := range all {
		owner, known := f.owners[name]
		if !known {
			if owner, err = f.Folder.owner(name); err != nil {
				continue // its owner has taken it back
			}
		}
		owners[name] = owner
		waiting[owner] = append(waiting[owner], name)
	}
	f.owners = owners
	return waiting, nil
}

// offer offers messages of one account, some at a time, until nodes are silent. It returns how many
// of those that were offered still wait.
func (f *Forwarder) offer(ctx context.Context, room *semaphore.Weighted, names []string) (left int, err error) {
	var g errgroup.Group
	g.SetLimit(each)
	var waiting atomic.Int32
	var silent atomic.Bool
	for _, name := range names {
		if ctx.Err() != nil || silent.Load() {
			break
		}
		g.Go(func() error {
			if room.Acquire(ctx, 1) != nil {
				return nil // it ends
			}
			defer room.Release(1)
			// One that has begun is not cut off: its node may have it already.
			stays, err := f.forward(context.WithoutCancel(ctx), name)
			if stays {
				waiting.Add(1)
			}
			if err != nil {
				silent.Store(true)
			}
			return err
		})
	}
	err = g.Wait()
	return int(waiting.Load()), err
}

// forward sends one message. It stays where nodes have not taken all of it; an error means
// that there is no use in offering others now.
func (f *Forwarder) forward(ctx context.Context, name string) (stays bool, err error) {
	w, err := f.Folder.Open(name)
	switch {
	case errors.Is(err, fs.ErrNotExist): // its owner has taken it back
		return false, nil
	case errors.Is(err, ErrNoMessage):
		f.Log.Warn("a file in the drop directory is not a message", "folder", f.Folder, "file", name)
		return false, f.Folder.setAside(name)
	case err != nil:
		f.Log.Error("failed to read a message in the drop directory", "folder", f.Folder, "file", name, "error", err)
		return true, nil
	}
	defer w.Close()
	all := len(w.To)
	if w.To = f.open(name, w.To); len(w.To) > 0 {
		r, err := f.Sender(w.Owner).Send(ctx, &w.Message)
		log := f.Log.With("file", name, "account", w.Owner, "from", w.From)
		if err != nil && !submit.AtFault(err) {
			log.Error("failed to read a message in the drop directory", "error", err)
			return true, nil
		}
		log.Info("submitted a message from the drop directory", "taken", len(r.Taken), "refused", len(r.Refused), "left", len(r.Left), "error", r.Why)
		if r.Silent && len(r.Left) > 0 {
			return true, r.Why
		}
		f.note(name, r.Taken)
		if err != nil || len(r.Refused) > 0 && w.From == "" && len(r.Left) == 0 {
			log.Warn("a message from the drop directory was rejected and cannot be bounced; setting its file aside", "refused", fmt.Sprint(r.Refused), "error", err)
			return false, f.Folder.setAside(name)
		}
		if len(r.Refused) > 0 && w.From != "" {
			f.report(name, w, r.Refused)
		}
	}
	left := f.open(name, w.To)
	if len(left) > 0 && len(left) == all {
		return true, nil
	}
	return len(left) > 0, f.tidy(name, w, left)
}

// report leaves a report for who has sent a message that is refused for some. Until it is on
// the disk they stay open.
func (f *Forwarder) report(name string, w *Waiting, refused []submit.Refused) {
	report := w.Report(refused, strings.ToLower(rand.Text()), f.Sender(w.Owner).Host, time.Now())
	if err := f.Folder.put(first{Message: *report, Owner: &w.Owner}); err != nil {
		f.Log.Error("failed to write a bounce for a rejected message", "file", name, "error", err)
		return
	}
	var done []string
	for _, r := range refused {
		done = append(done, r.To)
	}
	f.note(name, done)
}

// note remembers who has a message, or never will: they are not asked about it again.
func (f *Forwarder) note(name string, done []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.done == nil {
		f.done = map[string][]string{}
	}
	f.done[name] = append(f.done[name], done...)
}

// open are the recipients of a message that are not settled.
func (f *Forwarder) open(name string, all []string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(all), func(to string) bool { return slices.Contains(f.done[name], to) })
}

// tidy takes away a message that was sent, and keeps another one for those who are left. Where
// that fails we remember who has it, until the process ends.
func (f *Forwarder) tidy(name string, w *Waiting, left []string) error {
	var err error
	if len(left) > 0 {
		rest := w.Message
		rest.To = left
		if err = f.Folder.put(first{Message: rest, Owner: &w.Owner}); err == nil {
			f.note(name, left)
		}
	}
	if err == nil {
		err = f.Folder.remove(name)
	}
	if err != nil {
		f.Log.Error("failed to remove a submitted message from the drop directory; delete the file, or it will be sent again after a restart", "folder", f.Folder, "file", name, "error", err)
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.done, name)
	return nil
}
