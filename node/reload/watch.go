package reload

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/fileutil"
	"quorumta/internal/timeutil"
)

const (
	// pollInterval is how often the files are checked for changes. A change is validated once it has lasted that long.
	pollInterval = time.Second
	// checkDelay is the longest time between a change and the start check. The check is also repeated after
	// checkInterval, because accounts and addresses can disappear, and after retryInterval while it finds a problem.
	checkDelay    = 5 * time.Second
	retryInterval = 30 * time.Second
	checkInterval = 5 * time.Minute
	// The check of a large configuration takes seconds. These two intervals then grow to a multiple of its duration.
	retryPauseFactor = 50
	checkPauseFactor = 500
	maxCheckInterval = time.Hour
)

// Status says which edits are not in effect, and whether the node could start again.
type Status struct {
	Rejected []Rejection
	// StartError is why the node would not start, or nil. It is out of date if Unchecked is set.
	StartError error
	Unchecked  bool
}

// startCheck is the result of selecting a configuration as a starting node would. It is never modified.
type startCheck struct {
	checkedAt time.Time
	duration  time.Duration
	rejected  []Rejection
	err       error
	// stamps holds the files that the result depends on, by path. It is nil once the result has expired.
	stamps map[string]string
}

// isCurrent reports whether nothing has changed since the check, which may be nil.
func (c *startCheck) isCurrent() bool {
	if c == nil || c.stamps == nil {
		return false
	}
	for path, stamp := range c.stamps {
		if stampOf(path) != stamp {
			return false
		}
	}
	return true
}

// isDue reports whether the check, which may be nil, must be repeated although nobody waits for it.
func (c *startCheck) isDue() bool {
	if c == nil {
		return true
	}
	age := time.Since(c.checkedAt)
	interval := max(checkInterval, checkPauseFactor*c.duration)
	if c.err != nil || len(c.rejected) > 0 {
		interval = max(retryInterval, retryPauseFactor*c.duration)
	}
	return age >= min(interval, maxCheckInterval) || (age >= checkDelay && !c.isCurrent())
}

// Status returns the latest results without waiting. If they are out of date, it makes Watch renew them.
func (g *Validator) Status() Status {
	c := g.check.Load()
	s := Status{Rejected: slices.Clone(*g.rejected.Load()), Unchecked: !c.isCurrent()}
	if s.Unchecked {
		select {
		case g.wake <- struct{}{}:
		default: // already signaled
		}
	}
	if c == nil {
		return s
	}
	s.StartError = c.err
	for _, x := range c.rejected {
		if _, listed := findRejection(s.Rejected, x.Path); !listed && stampOf(x.Path) == x.stamp {
			s.Rejected = append(s.Rejected, x)
		}
	}
	return s
}

// RejectsSettings reports whether the configuration file has an edit that must not take effect.
func (g *Validator) RejectsSettings() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.startConfig == nil || !g.hasEditedSettings() {
		return false
	}
	if !g.check.Load().isCurrent() {
		g.runStartCheckLocked()
	}
	_, rejected := findRejection(g.check.Load().rejected, g.path)
	return rejected
}

// hasEditedSettings reports whether the configuration file differs from the accepted settings.
func (g *Validator) hasEditedSettings() bool {
	s, err := g.readSettings(g.o.Path)
	return err != nil || s.digest != g.accepted.Settings
}

// Admit returns an error if the file at path, which has changed and is complete, must not be loaded.
func (g *Validator) Admit(path string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == nil {
		return nil
	}
	path = filepath.Clean(path)
	if g.current.stamps[path] != stampOf(path) {
		g.pollLocked(path)
	}
	if x, ok := findRejection(g.current.rejected, path); ok {
		return errors.New(x.Reason)
	}
	return nil
}

// Watch validates changed files and runs the start check until ctx ends. It calls refresh, which must call Reload with
// Polled, when the node has to switch between a file and its copy. It must follow RecordStart.
func (g *Validator) Watch(ctx context.Context, refresh func(context.Context) error) {
	tick := timeutil.NewAlignedTicker(pollInterval)
	defer tick.Stop()
	var failedAt time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
			g.runStartCheckIf(func(c *startCheck) bool { return !c.isCurrent() })
		case <-tick.C:
			if g.poll() && time.Since(failedAt) >= retryInterval && refresh(ctx) != nil {
				failedAt = time.Now()
			}
			g.runStartCheckIf((*startCheck).isDue)
		}
	}
}

// poll validates the files that have changed, and reports whether the node reads the wrong set of copies.
func (g *Validator) poll() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == nil {
		return false
	}
	g.polledStamps = g.pollLocked("")
	return !g.current.incomplete && !slices.Equal(g.pathsFromCopies, g.current.replaced)
}

// pollLocked reviews the running settings if a file has changed and settled, and returns the stamps of all files.
// settledPath names a file that is known to have settled, or is "".
func (g *Validator) pollLocked(settledPath string) map[string]string {
	stamps := map[string]string{}
	for path := range g.current.stamps {
		stamps[path] = missingStamp
	}
	for _, in := range g.current.inputs {
		maps.Copy(stamps, in.stamps())
	}
	open := map[string]bool{}
	isBeingWritten := func(path, stamp string) bool {
		return open[path] || (path != settledPath && (g.polledStamps == nil || stamp != g.polledStamps[path]))
	}
	due := g.current.incomplete
	for path, stamp := range stamps {
		if stamp == g.current.stamps[path] {
			continue
		}
		if fileutil.IsBeingWritten(path) {
			open[path] = true
		}
		due = due || !isBeingWritten(path, stamp)
	}
	g.foundWriter = len(open) > 0
	if due {
		g.reviewRunningLocked(isBeingWritten)
	}
	return stamps
}

// reviewRunningLocked accepts or rejects the changed files of the running settings.
func (g *Validator) reviewRunningLocked(isBeingWritten func(path, stamp string) bool) {
	r := g.newReview(TriggerPoll, g.current.settings.withoutIncludes())
	r.isBeingWritten = isBeingWritten
	_ = r.run() // the start check reports an error that no changed file has caused
	if r.outcome != nil {
		g.acceptLocked(r)
		g.expireCheck()
	}
}

// expireCheck marks the result of the start check as out of date, and drops the rejections that have been overruled.
func (g *Validator) expireCheck() {
	c := g.check.Load()
	if c == nil {
		return
	}
	rejected := slices.DeleteFunc(slices.Clone(c.rejected), func(x Rejection) bool {
		return x.Path != g.path || !g.hasEditedSettings()
	})
	g.check.Store(&startCheck{checkedAt: c.checkedAt, rejected: rejected, err: c.err})
}

// runStartCheckIf runs the start check if its latest result, which may be nil, is due.
func (g *Validator) runStartCheckIf(due func(*startCheck) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.foundWriter || !due(g.check.Load()) { // the result would describe an incomplete file
		return
	}
	if g.saveError != "" {
		g.reviewRunningLocked(func(path, stamp string) bool { return stamp != g.polledStamps[path] })
	}
	g.runStartCheckLocked()
}

// runStartCheckLocked checks whether the node would start with its current files, stores the result in g.check, and
// logs a new error.
func (g *Validator) runStartCheckLocked() {
	c := &startCheck{checkedAt: time.Now(), stamps: g.startFileStamps()}
	s, err := g.selectLocked(false)
	if err == nil {
		err = g.predictLateFailure(s.File)
	}
	c.err = err
	c.duration = time.Since(c.checkedAt)
	if s.review != nil {
		c.rejected = s.review.rejected
	}
	if s.refusal != nil && g.hasEditedSettings() {
		c.rejected = append(c.rejected, Rejection{Path: g.path, Reason: s.refusal.Error(), stamp: c.stamps[g.path]})
	}
	if old := g.check.Swap(c); err != nil && (old == nil || old.err == nil || old.err.Error() != err.Error()) {
		g.log.Error("the node would not start again; do not restart it", "error", err)
	}
}

// startFileStamps returns the stamps of the files that a start would read.
func (g *Validator) startFileStamps() map[string]string {
	accepted, _ := config.LastGoodPaths(g.path, g.o.Node)
	stamps := map[string]string{g.path: stampOf(g.path), accepted: stampOf(accepted)}
	refs := g.running.FileRefs()
	if s, err := g.readSettings(g.o.Path); err == nil {
		if f, err := config.DecodeLeniently(g.o.Memo, s.text, g.o.Path, g.o.Node); err == nil {
			refs = append(refs, f.FileRefs()...)
		}
	}
	for _, n := range refs {
		if (n.Kind != schema.File && n.Kind != schema.Directory) || isQueriedLive(n) {
			continue
		}
		paths := []string{n.Path, config.OriginalPath(n.Path)}
		if n.Key == "include" {
			paths = append(paths, filepath.Dir(n.Path))
		}
		for _, path := range paths {
			stamps[path] = stampOf(path)
		}
	}
	return stamps
}
