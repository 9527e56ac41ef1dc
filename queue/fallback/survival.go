package fallback

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"quorumta/internal/fileutil"
)

const (
	survivalName = "survival.json"
	// stableQuorum is how long a quorum must last to end survival mode.
	stableQuorum = 10 * time.Minute
)

// Survival is an operator's decision to open the queue to all of our own clients (PROTOCOL 75). While it applies, only
// disk space limits the queue. It is kept after its end until the queue is empty, so that the mail is still delivered.
type Survival struct {
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
	Ended  bool      `json:"ended,omitempty"`
}

// Survival returns the decision that applies now, or nil. The caller must not modify it.
func (q *Queue) Survival() *Survival {
	s := q.survival.Load()
	if s == nil || s.Ended || !q.o.Cluster.Now().Before(s.Until) {
		return nil
	}
	return s
}

// IsSurviving reports whether the node is in survival mode.
func (q *Queue) IsSurviving() bool { return q.Survival() != nil }

// HoldsSurvivalMail reports whether the queue has mail and has not been empty since the node was in survival mode.
func (q *Queue) HoldsSurvivalMail() bool { return q.survival.Load() != nil && q.Len() > 0 }

// KnowsSuspensions reports whether the node has learned the suspensions from a quorum, in this process or an earlier one.
func (q *Queue) KnowsSuspensions() bool { return q.lastContact.Load() != nil }

// Survive durably starts survival mode, or changes its end. It fails if the node cannot handle mail on its own.
func (q *Queue) Survive(by, reason string, duration time.Duration) error {
	if err := q.checkEligible(); err != nil {
		return err
	}
	q.survivalTurn <- struct{}{}
	defer func() { <-q.survivalTurn }()
	now := q.o.Cluster.Now()
	s := &Survival{By: by, Reason: reason, Since: now, Until: now.Add(duration)}
	if current := q.Survival(); current != nil {
		s.Since = current.Since
	}
	if err := q.writeSurvival(s); err != nil {
		return err
	}
	q.survival.Store(s)
	q.quorumSince = time.Time{}
	return nil
}

// EndSurvival durably ends survival mode, and reports whether the node was in it.
func (q *Queue) EndSurvival() (bool, error) {
	q.survivalTurn <- struct{}{}
	defer func() { <-q.survivalTurn }()
	s := q.Survival()
	if s == nil {
		return false, nil
	}
	return true, q.markEnded(*s)
}

// updateSurvival ends survival mode when that is due, and forgets it once the queue is empty.
func (q *Queue) updateSurvival() {
	select {
	case q.survivalTurn <- struct{}{}:
		defer func() { <-q.survivalTurn }()
	default: // an operator is changing it
		return
	}
	s := q.survival.Load()
	switch {
	case s == nil:
	case !s.Ended:
		if reason := q.observeSurvival(); reason != "" {
			q.o.OnSurvivalEnd(reason)
			if err := q.markEnded(*s); err != nil {
				q.o.Log.Warn("cannot record the end of survival mode", "error", err)
			}
		}
	case q.isIdle() && removeDurably(q.o.FS, q.survivalPath()) == nil:
		q.survival.Store(nil)
	}
}

// observeSurvival tracks how long the quorum has lasted, and returns why survival mode must end now, or "".
func (q *Queue) observeSurvival() string {
	switch {
	case !q.IsSurviving():
		return "its time is up"
	case !q.o.HasQuorum() || !q.o.Cluster.CanCommit(0):
		q.quorumSince = time.Time{}
	case q.quorumSince.IsZero():
		q.quorumSince = time.Now()
	case time.Since(q.quorumSince) >= stableQuorum:
		return "the quorum has lasted for ten minutes"
	}
	return ""
}

// markEnded ends survival mode, even if that cannot be saved.
func (q *Queue) markEnded(s Survival) error {
	s.Ended = true
	q.survival.Store(&s)
	if err := q.writeSurvival(&s); err != nil {
		return fmt.Errorf("%w; a restart before %s would resume it", err, s.Until.UTC().Format(time.RFC3339))
	}
	return nil
}

// isIdle reports whether no message is stored or being written.
func (q *Queue) isIdle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.reservedMessages == 0
}

// survivalPath returns the path of the file that holds the decision.
func (q *Queue) survivalPath() string { return q.o.FS.PathJoin(q.dir, survivalName) }

// loadSurvival restores the decision that an earlier process has saved.
func (q *Queue) loadSurvival() {
	var s Survival
	in, err := q.o.FS.Open(q.survivalPath())
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = errors.Join(json.NewDecoder(in).Decode(&s), in.Close())
	}
	if err != nil {
		q.o.Log.Error("cannot read the saved survival mode, so it is off; run quorumta cluster survive again if it is needed", "error", err)
		return
	}
	q.survival.Store(&s)
}

// writeSurvival durably replaces the file that holds the decision.
func (q *Queue) writeSurvival(s *Survival) error {
	path := q.survivalPath()
	out, err := q.createFile(path + unfinishedSuffix)
	if err == nil {
		err = errors.Join(json.NewEncoder(out).Encode(s), out.Sync(), out.Close())
	}
	if err == nil {
		err = errors.Join(q.o.FS.Rename(path+unfinishedSuffix, path), fileutil.SyncDirFS(q.o.FS, q.dir))
	}
	if err != nil {
		return fmt.Errorf("cannot save survival mode: %w", err)
	}
	return nil
}
