package node

import (
	"sync"
	"time"
)

const (
	// catchUpTimeout is how long a returning node with a quorum tries to learn whether it has missed a configuration.
	// The limit keeps mail flowing if only the control group is unavailable.
	catchUpTimeout = 3 * time.Second
	// fetchTimeout is how long it then lets clients wait for a configuration that it is fetching or loading.
	fetchTimeout = 2 * time.Minute
	// maxSilence is how long a node may be paused, or out of contact with most members, before it may have missed a
	// configuration. A push skips only the members that have been silent for longer than this.
	maxSilence = 1500 * time.Millisecond
)

// catchUpState is the state of a node at one moment, as far as a configWait depends on it.
type catchUpState struct {
	// inContact is set if most members respond, and hasQuorum if some shard accepts mail or is led by this node.
	inContact, hasQuorum bool
	// applying is set while the node fetches or loads a configuration, and unconfirmed while it runs one on trial.
	applying, unconfirmed bool
}

// configSource is the part of rollout.Manager that knows whether the node has missed a configuration.
type configSource interface {
	CaughtUp() bool
	Resync()
}

// configWait decides whether clients must wait, because the node has returned to the cluster and may lack the current
// configuration (PROTOCOL 73). It is safe for concurrent use.
type configWait struct {
	source configSource
	// observe must not block, and is called concurrently.
	observe func() catchUpState
	// configured is closed once the node may first handle mail with its configuration.
	configured chan struct{}

	mu sync.Mutex // guards the fields below
	// contactAt is when the node was last seen in contact with most members. away is set once that is too long ago.
	contactAt time.Time
	away      bool
	// quorumAt is when the node last had a quorum, or its contact changed.
	quorumAt time.Time
	// syncDeadline and fetchDeadline end the waits that catchUpTimeout and fetchTimeout limit.
	syncDeadline, fetchDeadline time.Time
	// ended is closed when the current wait ends. It is nil while clients need not wait.
	ended chan struct{}
	// fetching is set while clients wait for a configuration that the node is known to lack.
	fetching bool
}

// newConfigWait returns the configWait of a node that is starting.
func newConfigWait(source configSource, observe func() catchUpState) *configWait {
	now := time.Now()
	return &configWait{
		source: source, observe: observe, configured: make(chan struct{}),
		contactAt: now, syncDeadline: now.Add(catchUpTimeout), fetchDeadline: now.Add(fetchTimeout),
	}
}

// Pending returns a channel that is closed when clients no longer have to wait, or nil if they need not wait now. It is
// cheap on a node that has caught up.
func (w *configWait) Pending() <-chan struct{} {
	w.mu.Lock()
	current := time.Since(w.contactAt) <= maxSilence && w.source.CaughtUp()
	w.mu.Unlock()
	if current {
		return nil
	}
	return w.Update()
}

// IsFetching reports whether the latest Update found clients waiting for a configuration that the node lacks.
func (w *configWait) IsFetching() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fetching
}

// IsConfigured reports whether w.configured is closed.
func (w *configWait) IsConfigured() bool {
	select {
	case <-w.configured:
		return true
	default:
		return false
	}
}

// Update observes the node, and returns what Pending does. It must be called more often than every maxSilence, because
// a longer gap counts as a pause of the process.
func (w *configWait) Update() <-chan struct{} {
	state := w.observe()
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.trackContactLocked(state.inContact, now)
	behind := !w.source.CaughtUp()
	// The timeout runs only while the node has a quorum and, after a start, its configuration is confirmed.
	if !state.hasQuorum || (state.unconfirmed && !w.IsConfigured()) {
		w.syncDeadline = now.Add(catchUpTimeout)
	}
	if !behind || !state.applying {
		w.fetchDeadline = now.Add(fetchTimeout)
	}
	if state.hasQuorum {
		w.quorumAt = now
	}
	// A returning node can lose its shards for a moment, as it learns of their new leaders.
	connected := now.Sub(w.quorumAt) <= maxSilence
	syncing := behind && now.Before(w.syncDeadline)
	w.fetching = behind && state.applying && (connected || !w.away) && now.Before(w.fetchDeadline)
	if !syncing && !w.fetching && !w.IsConfigured() {
		close(w.configured)
	}
	// Without a quorum there is nothing to learn, so the node uses its last version.
	mustWait := w.fetching || (syncing && connected)
	if mustWait && w.ended == nil {
		w.ended = make(chan struct{})
	}
	if !mustWait && w.ended != nil {
		close(w.ended)
		w.ended = nil
	}
	return w.ended
}

// trackContactLocked starts a new comparison with the cluster's configuration when the node loses contact with the
// other members, and again when it regains it. The first one covers a shard that responds before the members do.
func (w *configWait) trackContactLocked(inContact bool, now time.Time) {
	lost := !w.away && now.Sub(w.contactAt) > maxSilence
	regained := w.away && inContact
	if lost || regained {
		w.source.Resync()
		w.syncDeadline = now.Add(catchUpTimeout)
		w.quorumAt = now
		w.away = !inContact
	}
	if inContact {
		w.contactAt = now
	}
}
