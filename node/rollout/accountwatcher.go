package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/admin/audit"
	"quorumta/internal/goroutine"
	"quorumta/internal/timeutil"
)

const (
	// accountPollInterval is how often the files of credentials are checked. An edit counts once it has lasted that long.
	accountPollInterval = time.Second
	// maxObservations limits the changes that wait for a quorum. Further ones are merged into the last.
	maxObservations = 100
)

// observation holds the accounts that a node had at one time.
type observation struct {
	accounts map[Account]AccountDetails
	// digest identifies the running configuration, and by names the operator who has reloaded it, if any.
	digest, by string
	at         time.Time
}

// AccountWatcher follows the accounts that a node has loaded, and records each change in the audit log, whatever has
// caused it. It is safe for concurrent use.
type AccountWatcher struct {
	manager  *Manager
	recorder *accountRecorder
	onChange func()
	// wake tells Run that there is a new observation.
	wake chan struct{}

	mu sync.Mutex // guards the rest, and is held while files are read, so that observations stay in order
	// latest was made from sources. credentials holds the content with which each file was last loaded, by realm and path.
	latest      observation
	sources     []accountSource
	credentials map[string][]credential
	// pending holds the observations that have not been recorded yet, oldest first.
	pending []observation
}

// NewAccountWatcher returns the watcher for the node of r. It passes its records to submit, and calls onChange when the
// accounts may have changed.
func NewAccountWatcher(r *Manager, submit func(audit.Record), onChange func()) *AccountWatcher {
	return &AccountWatcher{manager: r, recorder: &accountRecorder{manager: r, submit: submit}, onChange: onChange, wake: make(chan struct{}, 1)}
}

// Accounts returns the accounts that the node has now. The caller must not modify them.
func (w *AccountWatcher) Accounts() (map[Account]AccountDetails, error) { return w.observe("") }

// Reloaded must be called after a reload, so that changes in quick succession are recorded separately. by may be "".
func (w *AccountWatcher) Reloaded(by string) {
	w.mu.Lock()
	w.sources = nil // a forced reload accepts a file that has been rejected
	w.mu.Unlock()
	_, _ = w.observe(by) // Run tries again
}

// observe reads the files that have changed, and queues the result for the audit log.
func (w *AccountWatcher) observe(by string) (map[Account]AccountDetails, error) {
	if w.manager.o.Witness {
		return nil, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.manager.o.Loaded()
	sources := findAccountSources(f)
	if w.latest.accounts != nil && w.latest.digest == f.Digest() && slices.Equal(sources, w.sources) {
		return w.latest.accounts, nil
	}
	next := observation{accounts: map[Account]AccountDetails{}, digest: f.Digest(), by: by, at: time.Now()}
	loaded := map[string][]credential{}
	for _, s := range sources {
		credentials, err := w.readLocked(s)
		if err != nil {
			return nil, err
		}
		if s.path != "" {
			loaded[s.realm+s.path] = credentials
		}
		s.addAccounts(next.accounts, credentials)
	}
	w.latest = next
	w.sources = sources
	w.credentials = loaded
	w.pending = append(w.pending[:min(len(w.pending), maxObservations-1)], next)
	goroutine.Signal(w.wake)
	w.onChange()
	return next.accounts, nil
}

// readLocked returns the credentials of a source. Like the node, it keeps those of a file that is rejected or unreadable.
func (w *AccountWatcher) readLocked(s accountSource) ([]credential, error) {
	previous, isKnown := w.credentials[s.realm+s.path]
	if isKnown && (slices.Contains(w.sources, s) || w.manager.o.Admit(s.path) != nil) {
		return previous, nil
	}
	credentials, err := s.read()
	switch {
	case err == nil:
		return credentials, nil
	case isKnown:
		return previous, nil
	}
	return nil, fmt.Errorf("cannot read %s: %w", cmp.Or(s.backend, s.realm), err)
}

// Run watches the files and records the changes until ctx ends.
func (w *AccountWatcher) Run(ctx context.Context) error {
	if w.manager.o.Witness {
		return nil
	}
	var recording sync.WaitGroup
	defer recording.Wait()
	recording.Go(func() { w.recordPending(ctx) })
	tick := timeutil.NewAlignedTicker(accountPollInterval)
	defer tick.Stop()
	for previous := findAccountSources(w.manager.o.Loaded()); ; {
		current := findAccountSources(w.manager.o.Loaded())
		if slices.Equal(current, previous) && !w.manager.applying.Load() { // a push writes the files before it reloads
			_, _ = w.observe("") // the node reports a file that it cannot read
		}
		previous = current
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// recordPending records the observations in order, and retries while the cluster has no quorum.
func (w *AccountWatcher) recordPending(ctx context.Context) {
	for ctx.Err() == nil {
		w.mu.Lock()
		pending := slices.Clone(w.pending)
		w.mu.Unlock()
		if len(pending) == 0 {
			select {
			case <-w.wake:
			case <-ctx.Done():
			}
			continue
		}
		if err := w.recorder.record(ctx, pending[0], len(pending) > 1); err != nil {
			w.manager.o.Log.DebugContext(ctx, "cannot record a change of credentials yet; retrying", "error", err)
			timeutil.Sleep(ctx, accountPollInterval)
			continue
		}
		w.mu.Lock()
		w.pending = slices.Delete(w.pending, 0, 1)
		w.mu.Unlock()
	}
}
