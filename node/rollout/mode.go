package rollout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/store"
)

// Mode says whether pushes or its files manage a node. It is the value of cluster.managed_by.
type Mode string

const (
	// ModeUnset applies each push once, and keeps later edits of the file.
	ModeUnset Mode = ""
	// ModePush always runs the latest push, unless that is outdated.
	ModePush Mode = "push"
	// ModeFiles refuses pushes and never applies a stored configuration.
	ModeFiles Mode = "files"
)

const (
	// outdatedItem marks the newest configuration as outdated: most full nodes have replaced it by editing their
	// files. The item has that configuration's digest as its label, and a higher number. Being an item, it is
	// known to new members and survives a restore.
	outdatedItem = "configuration outdated"
	// surveyTimeout limits asking the members what they run, and surveyInterval separates the attempts to
	// update outdatedItem.
	surveyTimeout  = time.Second
	surveyInterval = 10 * time.Second
)

// mode returns the node's current mode.
func (r *Manager) mode() Mode {
	if r.isRestrictedWitness() {
		return ModeFiles
	}
	return r.configuredMode()
}

// configuredMode returns the mode in the node's configuration.
func (r *Manager) configuredMode() Mode {
	if r.o.Mode == nil {
		return ModeUnset
	}
	return r.o.Mode()
}

// refuseInFileMode returns an error if the node is managed by its files.
func (r *Manager) refuseInFileMode() error {
	if r.mode() != ModeFiles {
		return nil
	}
	return fmt.Errorf("%s is managed by its files (cluster.managed_by: files), so it refuses pushes and rollbacks; change the files and reload, or remove that key on every node", r.o.Node.Name())
}

// prescribedConfig returns the stored configuration that the node should run, or the zero value if its file decides.
func (r *Manager) prescribedConfig(h *history) control.Item {
	if h.outdated || r.mode() == ModeFiles {
		return control.Item{}
	}
	return h.newest
}

// IsManagedByPush reports whether the node should run a pushed configuration.
func (r *Manager) IsManagedByPush() bool { return r.prescribedConfig(r.history()).Number != 0 }

// IsOutdated reports whether the nodes' files have replaced the latest push.
func (r *Manager) IsOutdated() bool { return r.history().outdated }

// LacksVersion reports whether the cluster has several members, and has not stored a configuration yet.
func LacksVersion(m control.Map) bool { return len(m.Members) > 1 && historyOf(m).newest.Number == 0 }

// CheckReload returns an error if an administrator may not reload a file with this mode and digest.
func (r *Manager) CheckReload(mode Mode, digest string) error {
	h := r.history()
	if mode != ModePush || r.isRestrictedWitness() || h.outdated || digest == h.newest.Label || digest == r.runningDigest() {
		return nil
	}
	if h.newest.Number == 0 && !LacksVersion(r.o.Node.Map()) {
		return nil
	}
	return errors.New("the cluster-wide settings have been edited, and this node is managed by pushes (cluster.managed_by: push); " +
		"run quorumta apply or quorumta apply --discard. " + api.RepairAdvice)
}

// followFiles is reconcile for a node that is managed by its files. It never writes the configuration file.
func (r *Manager) followFiles(h *history) error {
	if f, _ := readFallback(r.o.File); f != nil { // left by a trial before the mode was changed
		if err := r.removeFallback(); err != nil {
			return err
		}
	}
	if h.newest.Number == 0 || r.lastApplied().matches(h.newest) {
		return nil
	}
	return r.skip(h.newest)
}

// skip records x as if the node had applied it before its file was edited, so that it is never applied later.
func (r *Manager) skip(x control.Item) error {
	if r.runningDigest() != x.Label {
		r.o.Log.Info("keeping the configuration file, which takes precedence over the pushed configuration", "number", x.Number)
	}
	return r.recordApplied(appliedRecord{Number: x.Number, Hash: x.Hash, Digest: x.Label, Skipped: true})
}

// matches reports whether the record is that of x.
func (a appliedRecord) matches(x control.Item) bool {
	return a.Number == x.Number && string(a.Hash) == string(x.Hash)
}

// shouldApply reports whether the node must apply the newest configuration now. If the node's file is newer, it records
// that configuration as skipped. last is what the node applied last, and synced means that h is not older than this
// process.
func (r *Manager) shouldApply(ctx context.Context, h *history, last appliedRecord, synced bool) (bool, error) {
	// The Label of a stored configuration is its digest.
	newest := h.newest
	runningDigest := r.runningDigest()
	switch {
	case synced && !h.outdated && !r.switching.Load() && r.isRestoredUnedited(h, last):
		r.logRestored(h)
		return true, nil
	case last.matches(newest):
		return r.mode() == ModePush && synced && !h.outdated && runningDigest != newest.Label, nil
	case h.isOnTrial(), runningDigest == newest.Label:
		return true, nil
	case !synced && (h.outdated || runningDigest != last.Digest): // only the cluster knows whether the file is newer
		return false, nil
	case h.outdated:
		return false, r.skip(newest)
	case r.mode() == ModePush, runningDigest == last.Digest, newest.Number != r.newestAtStart:
		return true, nil
	case last.Number == 0 && editedAfterPush(r.o.File, runningDigest, h), r.replacedOnMembers(ctx, newest, runningDigest):
		return false, r.skip(newest)
	}
	return true, ctx.Err()
}

// pushTimePattern finds the time in the comment that provenance returns.
var pushTimePattern = regexp.MustCompile(`(?m)^#.* as the cluster has it: configuration \d+, pushed on (\S+ \S+) by `)

// editedAfterPush reports whether the file at path, which has this digest, was changed after the newest push had
// been written to it. It serves a node that has lost its data directory: the saved copy shows that pushes have
// reached the file, and the file is no version that is known to precede the newest.
func editedAfterPush(path, digest string, h *history) bool {
	_, before, err := config.ReadParts(nil, path+store.PreviousSuffix)
	if err != nil || before.Digest == digest || slices.ContainsFunc(h.configs, func(x control.Item) bool { return x.Label == digest }) {
		return false
	}
	text, err := os.ReadFile(path)
	// A push writes its time into a comment, in a format that sorts as a string.
	m := pushTimePattern.FindSubmatch(text)
	return err == nil && (m == nil || string(m[1]) >= time.Unix(h.newest.At, 0).UTC().Format(time.DateTime))
}

// replacedOnMembers reports whether most full nodes have replaced x, or one has replaced it with the configuration
// that has this digest.
func (r *Manager) replacedOnMembers(ctx context.Context, x control.Item, digest string) bool {
	states, fullNodeCount := r.queryMemberStates(ctx)
	return isMajority(states, fullNodeCount, func(s stateResponse) bool { return s.hasReplaced(x) }) ||
		slices.ContainsFunc(states, func(s stateResponse) bool { return s.hasReplaced(x) && s.Digest == digest })
}

// hasReplaced reports whether the member has replaced x by its file.
func (s stateResponse) hasReplaced(x control.Item) bool {
	return s.Replaced == x.Number
}

// serveState serves methodState. It reports this node's configuration, and whether the node is switching to another or
// is stuck. The reads take no common lock, so their order matters.
func (r *Manager) serveState(context.Context, struct{}) (stateResponse, error) {
	last := r.lastApplied()
	h := r.history() // before the digest, which a push changes first
	s := r.state()
	s.KeptEdits = r.keptEdits.Load() // before Switching, which a switch sets first
	s.Switching = r.switching.Load()
	s.Applying = r.applying.Load()
	s.Applied = last.Digest
	if !s.Switching && r.needsUnpack() {
		s.Stuck = s.Error != ""
		s.Switching = !s.Stuck
	}
	if last.matches(h.newest) && s.Digest != h.newest.Label && (h.outdated || r.keepsFile(h, last)) {
		s.Replaced = last.Number
	}
	return s, nil
}

// keepsFile reports whether the node goes on running its file in place of the newest configuration, which it has applied.
func (r *Manager) keepsFile(h *history, last appliedRecord) bool {
	mode := r.mode()
	return mode == ModeFiles || (mode == ModeUnset && !r.isRestoredUnedited(h, last))
}

// queryMemberStates returns the states of the full nodes that respond, and the number of full nodes.
func (r *Manager) queryMemberStates(ctx context.Context) (states []stateResponse, fullNodeCount int) {
	var nodes []string
	for _, n := range r.o.Node.Nodes() {
		if !n.Witness {
			nodes = append(nodes, n.Name)
		}
	}
	for _, state := range methodState.CallAll(ctx, r.o.Node.Call, nodes, surveyTimeout, struct{}{}) {
		if state.Response.Digest != "" {
			states = append(states, state.Response)
		}
	}
	return states, len(nodes)
}

// isMajority reports whether more than half of the full nodes match.
func isMajority(states []stateResponse, fullNodeCount int, matches func(stateResponse) bool) bool {
	count := 0
	for _, s := range states {
		if matches(s) {
			count++
		}
	}
	return 2*count > fullNodeCount
}

// watchOutdated keeps outdatedItem up to date until ctx ends. Each value from reconciled triggers a check.
func (r *Manager) watchOutdated(ctx context.Context, reconciled <-chan struct{}) {
	for {
		select {
		case <-reconciled:
		case <-time.After(surveyInterval):
		case <-ctx.Done():
			return
		}
		if err := r.updateOutdated(ctx); err != nil && !errors.Is(err, control.ErrVersionConflict) && ctx.Err() == nil {
			r.o.Log.Debug("failed to record whether the pushed configuration is outdated; retrying", "error", err)
		}
	}
}

// updateOutdated marks the newest configuration as outdated if most full nodes have replaced it, and removes the
// mark if most run it again. Only a node that disagrees with the mark asks the others.
func (r *Manager) updateOutdated(ctx context.Context) error {
	h := r.history()
	before := r.o.Node.Map().NewestItem(outdatedItem)
	x := h.newest
	mark := control.Item{Name: outdatedItem, Label: h.newest.Label, By: r.o.Node.Name()}
	disagrees := func(s stateResponse) bool { return s.hasReplaced(x) }
	if h.outdated {
		mark.Label = ""
		disagrees = func(s stateResponse) bool { return s.Digest == x.Label }
	}
	if x.Number == 0 || h.isOnTrial() || r.isRestrictedWitness() {
		return nil
	}
	if own, _ := r.serveState(ctx, struct{}{}); !disagrees(own) {
		return nil
	}
	if states, fullNodeCount := r.queryMemberStates(ctx); !isMajority(states, fullNodeCount, disagrees) || r.history().newest.Number != x.Number {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	return r.o.Node.StoreItem(ctx, mark, []byte("outdated: "+mark.Label), before.Number, 1)
}
