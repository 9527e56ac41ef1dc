package submit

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

	"quorumta/config/value"
	"quorumta/internal/timeutil"
)

const (
	// dropPollInterval is how often the directory is scanned. maxForwardBackoff is the longest wait before an account's
	// messages are retried.
	dropPollInterval  = 2 * time.Second
	maxForwardBackoff = time.Minute
	// cleanupInterval is how often abandoned files are removed.
	cleanupInterval = time.Hour
	// maxConcurrentForwards limits concurrent submissions in total, and maxPerAccount for each account.
	maxConcurrentForwards = 16
	maxPerAccount         = 4
)

// Forwarder submits the messages in a drop directory as soon as nodes accept them. One account's backlog or
// deferrals do not block other accounts.
type Forwarder struct {
	Dir DropDir
	// Sender returns the sender for an account's mail. It is called concurrently.
	Sender func(owner uint32) *Sender
	// ReadCall converts saved calls. It is called concurrently.
	ReadCall CallReader
	Log      *slog.Logger

	// lock is held while this process is the forwarder. Only Run uses it.
	lock *os.File
	// owners caches the submitting account of each file from the last scan. Run and ForwardOnce use it and must not
	// run concurrently.
	owners map[string]uint32

	// mu guards done and since. done lists, by file name, the recipients that must not be submitted again.
	mu             sync.Mutex
	doneRecipients map[string][]string
	// backlogSince is when the current backlog began, or zero if there is none.
	backlogSince time.Time
}

// BacklogAge returns how long the directory has continuously held mail that could not be forwarded, or 0 if
// there is none.
func (f *Forwarder) BacklogAge(now time.Time) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.backlogSince.IsZero() {
		return 0
	}
	return now.Sub(f.backlogSince)
}

// recordBacklog records whether messages remain after a scan, for BacklogAge.
func (f *Forwarder) recordBacklog(remaining bool, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !remaining {
		f.backlogSince = time.Time{}
	} else if f.backlogSince.IsZero() {
		f.backlogSince = now
	}
}

// accountState schedules the retries of one account. While busy is set, next and pause belong to the
// submitting goroutine.
type accountState struct {
	busy         atomic.Bool
	hasRemaining atomic.Bool // the last attempt left messages behind
	nextAttempt  time.Time
	backoff      time.Duration
}

// Run forwards messages until ctx is canceled. It waits if the directory does not exist or another process is
// forwarding from it.
func (f *Forwarder) Run(ctx context.Context) {
	defer func() {
		if f.lock != nil {
			_ = f.lock.Close()
		}
	}()
	if f.Dir == value.DropDir {
		if err := f.Dir.openToAll(); err != nil {
			f.Log.Warn("failed to let all accounts save mail in the drop directory", "folder", f.Dir, "error", err)
		}
	}
	concurrency := semaphore.NewWeighted(maxConcurrentForwards)
	accounts := map[uint32]*accountState{}
	var forwarders sync.WaitGroup
	defer forwarders.Wait()
	tick := timeutil.NewAlignedTicker(dropPollInterval)
	defer tick.Stop()
	var cleanedAt time.Time
	for {
		if time.Since(cleanedAt) >= cleanupInterval {
			cleanedAt = time.Now()
			if err := f.Dir.removeAbandoned(cleanedAt); err != nil && !errors.Is(err, fs.ErrNotExist) {
				f.Log.Warn("failed to remove incomplete files from the drop directory", "folder", f.Dir, "error", err)
			}
		}
		waiting, err := f.scanIfLockHeld()
		remaining := err != nil
		for owner, names := range waiting {
			account := accounts[owner]
			if account == nil {
				account = &accountState{backoff: dropPollInterval}
				accounts[owner] = account
			}
			remaining = remaining || account.hasRemaining.Load()
			if !account.busy.Load() && !time.Now().Before(account.nextAttempt) {
				account.busy.Store(true)
				forwarders.Go(func() { f.forwardAccount(ctx, concurrency, account, names) })
			}
		}
		f.recordBacklog(remaining, time.Now())
		maps.DeleteFunc(accounts, func(owner uint32, account *accountState) bool { return waiting[owner] == nil && !account.busy.Load() })
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// forwardAccount submits one account's messages and schedules its next attempt, backing off if any remain.
func (f *Forwarder) forwardAccount(ctx context.Context, concurrency *semaphore.Weighted, account *accountState, names []string) {
	defer account.busy.Store(false)
	remaining, err := f.forwardBatch(ctx, concurrency, names)
	account.hasRemaining.Store(remaining > 0 || err != nil)
	if account.hasRemaining.Load() {
		account.backoff = timeutil.Backoff{Min: dropPollInterval, Max: maxForwardBackoff}.Next(account.backoff)
	} else {
		account.backoff = dropPollInterval
	}
	account.nextAttempt = time.Now().Add(account.backoff)
}

// scanIfLockHeld tries to take the directory lock and returns the waiting files by account. It returns nothing
// while another process holds the lock.
func (f *Forwarder) scanIfLockHeld() (map[uint32][]string, error) {
	if f.lock == nil {
		var err error
		f.lock, err = f.Dir.lock()
		if err != nil {
			f.Log.Error("failed to list the drop directory", "folder", f.Dir, "error", err)
			return nil, err
		}
	}
	if f.lock == nil {
		return nil, nil
	}
	return f.filesByOwner()
}

// filesByOwner returns the names of the waiting messages, grouped by submitting account.
func (f *Forwarder) filesByOwner() (map[uint32][]string, error) {
	all, err := f.Dir.Names()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		f.Log.Error("failed to list the drop directory", "folder", f.Dir, "error", err)
		return nil, err
	}
	owners := make(map[string]uint32, len(all))
	waiting := map[uint32][]string{}
	for _, name := range all {
		owner, known := f.owners[name]
		if !known {
			owner, err = f.Dir.ownerUID(name)
			if err != nil {
				continue // the file's owner has removed it
			}
		}
		owners[name] = owner
		waiting[owner] = append(waiting[owner], name)
	}
	f.owners = owners
	return waiting, nil
}

// forwardBatch submits one account's messages concurrently and stops after an error. It returns how many of
// the attempted messages remain.
func (f *Forwarder) forwardBatch(ctx context.Context, concurrency *semaphore.Weighted, names []string) (remaining int, err error) {
	var g errgroup.Group
	g.SetLimit(maxPerAccount)
	var waiting atomic.Int32
	var unresponsive atomic.Bool
	for _, name := range names {
		if ctx.Err() != nil || unresponsive.Load() {
			break
		}
		g.Go(func() error {
			if concurrency.Acquire(ctx, 1) != nil {
				return nil // ctx was canceled
			}
			defer concurrency.Release(1)
			// Do not interrupt a submission, because the node may already have the message.
			remains, err := f.forwardMessage(context.WithoutCancel(ctx), name)
			if remains {
				waiting.Add(1)
			}
			if err != nil {
				unresponsive.Store(true)
			}
			return err
		})
	}
	err = g.Wait()
	return int(waiting.Load()), err
}

// forwardMessage submits one message and reports whether it remains queued for some recipients. An error means that it
// is pointless to try other messages now. It bounces rejected recipients, and removes the file, rewrites it for the
// remaining recipients, or sets it aside.
func (f *Forwarder) forwardMessage(ctx context.Context, name string) (remains bool, err error) {
	message, err := f.Dir.Open(name, f.ReadCall)
	switch {
	case errors.Is(err, fs.ErrNotExist): // the file's owner has removed it
		return false, nil
	case errors.Is(err, ErrNotMessageFile):
		f.Log.Warn("a file in the drop directory is not a message", "folder", f.Dir, "file", name)
		return false, f.Dir.setAside(name)
	case err != nil:
		f.Log.Error("failed to read a message in the drop directory", "folder", f.Dir, "file", name, "error", err)
		return true, nil
	}
	defer message.Close()
	recipientCount := len(message.To)
	unconfirmedCount := len(message.Unconfirmed)
	message.To = f.pendingRecipients(name, message.To)
	if len(message.To) > 0 {
		result, err := f.Sender(message.Owner).Send(ctx, &message.Message)
		log := f.Log.With("file", name, "account", message.Owner, "from", message.From)
		if err != nil && !IsInvalidMessage(err) {
			log.Error("failed to read a message in the drop directory", "error", err)
			return true, nil
		}
		log.Info("submitted a message from the drop directory", "taken", len(result.Accepted),
			"refused", len(result.Rejected), "left", len(result.Remaining), "error", result.Err)
		if result.Unreachable && len(result.Remaining) > 0 {
			return true, result.Err
		}
		f.markDone(name, slices.Concat(result.Accepted, result.Removed))
		message.Unconfirmed = result.Unconfirmed
		if err != nil || (len(result.Rejected) > 0 && message.From == "" && len(result.Remaining) == 0) {
			log.Warn("a message from the drop directory was rejected and cannot be bounced; setting its file aside",
				"refused", fmt.Sprint(result.Rejected), "error", err)
			return false, f.Dir.setAside(name)
		}
		if len(result.Rejected) > 0 && message.From != "" {
			f.writeBounce(name, message, result.Rejected)
		}
	}
	remaining := f.pendingRecipients(name, message.To)
	// Nothing has changed, so the file need not be rewritten.
	if len(remaining) > 0 && len(remaining) == recipientCount && len(message.Unconfirmed) == unconfirmedCount {
		return true, nil
	}
	return len(remaining) > 0, f.removeSubmitted(name, message, remaining)
}

// writeBounce stores a DSN for the rejected recipients in the drop directory. They count as done only once it
// is on disk.
func (f *Forwarder) writeBounce(name string, w *MessageFile, refused []RejectedRecipient) {
	report := w.NewBounce(refused, strings.ToLower(rand.Text()), f.Sender(w.Owner).Host, time.Now())
	if err := f.Dir.writeMessage(fileHeader{Message: *report, Owner: &w.Owner}); err != nil {
		f.Log.Error("failed to write a bounce for a rejected message", "file", name, "error", err)
		return
	}
	var done []string
	for _, r := range refused {
		done = append(done, r.To)
	}
	f.markDone(name, done)
}

// markDone records recipients of a file that must not be submitted again.
func (f *Forwarder) markDone(name string, done []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.doneRecipients == nil {
		f.doneRecipients = map[string][]string{}
	}
	f.doneRecipients[name] = append(f.doneRecipients[name], done...)
}

// pendingRecipients returns the recipients in all that are not marked as done for the file.
func (f *Forwarder) pendingRecipients(name string, all []string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(all), func(to string) bool { return slices.Contains(f.doneRecipients[name], to) })
}

// removeSubmitted removes a submitted message, after writing a new file for any remaining recipients. If that
// fails, the finished recipients are remembered until the process exits.
func (f *Forwarder) removeSubmitted(name string, w *MessageFile, remaining []string) error {
	var err error
	if len(remaining) > 0 {
		rest := w.Message
		rest.To = remaining
		err = f.Dir.writeMessage(fileHeader{Message: rest, Owner: &w.Owner})
		if err == nil {
			f.markDone(name, remaining)
		}
	}
	if err == nil {
		err = f.Dir.remove(name)
	}
	if err != nil {
		f.Log.Error("failed to remove a submitted message from the drop directory; delete the file, or it will be sent again after a restart", "folder", f.Dir, "file", name, "error", err)
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.doneRecipients, name)
	return nil
}
