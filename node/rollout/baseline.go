package rollout

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/rpc"
)

// While the nodes' files decide what they run, there is nothing to roll back to. A push therefore first stores that
// state as a version, the baseline. The node on which the change was edited may already have loaded a part of it, so
// the baseline comes from another node if possible.
//
// A baseline joins the history only together with the push that follows it, so no node switches to it in between.

type (
	// snapshotRequest asks a node to store the files of its running configuration with a checksum key.
	snapshotRequest struct {
		Key []byte `json:"key"`
		// Overrides also requests the files of node-specific settings, because the push replaces those.
		Overrides bool `json:"overrides,omitempty"`
	}
	// snapshotResponse has the shared part that names those files. Runs is as in baseline, and Edited means that some
	// files have unapplied edits.
	snapshotResponse struct {
		Text          []byte `json:"text"`
		RunningDigest string `json:"runs"`
		Edited        bool   `json:"edited,omitempty"`
	}
)

// baseline is what the nodes run before a push.
type baseline struct {
	config.Part
	// runningDigest is the digest of the same configuration on the nodes, which do not name its files.
	runningDigest string
	// local is set if it comes from this node, and so has the edits that the node has loaded.
	local bool
}

// serveSnapshot implements methodSnapshot.
func (r *Manager) serveSnapshot(ctx context.Context, q snapshotRequest) (snapshotResponse, error) {
	if caller := rpc.Caller(ctx); r.o.Witness || !r.isFullNode(caller) {
		return snapshotResponse{}, fmt.Errorf("only full nodes exchange files, and %s or %s is none", caller, r.o.Node.Name())
	}
	return r.snapshot(q)
}

// snapshot stores the last accepted files of the running configuration.
func (r *Manager) snapshot(q snapshotRequest) (out snapshotResponse, err error) {
	shared, err := r.RunningText()
	if err != nil {
		return out, err
	}
	own, running := r.loadedParts()
	text, _ := config.MergeParts(own, running, restoredSource)
	accepted := map[string][]byte{}
	for name, file := range r.findEdits() {
		if file.isConfigFile || filepath.IsAbs(name) {
			continue
		}
		out.Edited = true
		if content, err := r.o.AcceptedCopy(r.absolutePath(name)); err == nil {
			accepted[name] = content
		}
	}
	r.mu.Lock()
	includes := r.loadedFiles.includes
	r.mu.Unlock()
	dir, err := store.OpenLoadedDirectory(r.o.File, text, includes, accepted, q.Overrides)
	if err != nil {
		return out, err
	}
	defer func() { _ = dir.Close() }()
	id, err := r.files.AddDirectory(dir, q.Key)
	out.RunningDigest = running.Digest
	out.Text = []byte(store.WithFileSetID(string(shared), id))
	return out, err
}

// findBaseline returns the configuration that the nodes run before a push of next, for a rollback. It has files if next
// does and a node can supply them.
func (r *Manager) findBaseline(ctx context.Context, next config.Part) (baseline, error) {
	if next.FileSetID != "" && !r.o.Witness {
		m, err := r.files.Manifest(next.FileSetID)
		if err != nil {
			return baseline{}, err
		}
		q := snapshotRequest{Key: m.Key, Overrides: slices.ContainsFunc(m.Files, func(f store.File) bool { return f.Overrides })}
		if b, err := r.fetchSnapshot(ctx, q); err == nil {
			return b, nil
		}
		if own, err := r.snapshot(q); err == nil {
			shared, err := config.ParseSharedPart(r.o.Memo, own.Text)
			return baseline{Part: shared, runningDigest: own.RunningDigest, local: true}, err
		}
	}
	text, err := r.RunningText()
	if err != nil {
		return baseline{}, err
	}
	shared, err := config.ParseSharedPart(r.o.Memo, text)
	return baseline{Part: shared, runningDigest: shared.Digest, local: true}, err
}

// fetchSnapshot returns the running configuration of another full node, and stores its files. It prefers a node
// without edits.
func (r *Manager) fetchSnapshot(ctx context.Context, q snapshotRequest) (baseline, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var best snapshotResponse
	for _, name := range r.peersWithCommonConfig(ctx) {
		s, err := methodSnapshot.Call(ctx, r.o.Node.Call, name, q)
		if err != nil {
			continue
		}
		if best.Text == nil || !s.Edited {
			best = s
		}
		if !s.Edited {
			break
		}
	}
	if best.Text == nil {
		return baseline{}, cluster.ErrNoContent
	}
	shared, err := config.ParseSharedPart(r.o.Memo, best.Text)
	if err != nil {
		return baseline{}, err
	}
	return baseline{Part: shared, runningDigest: best.RunningDigest}, r.fetchFiles(ctx, shared.FileSetID)
}

// peersWithCommonConfig returns the other full nodes that run the configuration which most of them run. This node breaks a tie.
func (r *Manager) peersWithCommonConfig(ctx context.Context) []string {
	byDigest := map[string][]string{}
	for _, result := range methodState.CallAll(ctx, r.o.Node.Call, r.otherFullNodes(), surveyTimeout, struct{}{}) {
		if result.Err == nil {
			byDigest[result.Response.Digest] = append(byDigest[result.Response.Digest], result.Node)
		}
	}
	peers := byDigest[r.runningDigest()]
	for _, names := range byDigest {
		if len(names) > len(peers) {
			peers = names
		}
	}
	slices.Sort(peers)
	return peers
}

// storeBaseline stores the baseline for a push of next if no stored version is in effect, and returns the history on
// which the push builds. It stores nothing if the push changes nothing.
func (r *Manager) storeBaseline(ctx context.Context, h *history, next config.Part) (*history, baseline, error) {
	if r.prescribedConfig(h).Number != 0 {
		return h, baseline{}, nil
	}
	b, err := r.findBaseline(ctx, next)
	if err != nil {
		return nil, b, err
	}
	if b.Digest == next.Digest || r.exposesSecrets(b.Part, next) {
		return h, b, nil
	}
	if err := r.storeConfig(ctx, control.Item{Name: configItem, Label: b.Digest, By: api.BaselineAuthor}, b.Text, h.last.Number); err != nil {
		return nil, b, err
	}
	if err := r.syncMap(ctx); err != nil {
		return nil, b, err
	}
	stored := r.history()
	if stored.newest.Number != h.newest.Number || stored.last.Label != b.Digest {
		return nil, b, control.ErrVersionConflict
	}
	// historyOf lists a baseline only once a push follows it, so add it here.
	stored.newest = stored.last
	stored.configs = append(stored.configs, stored.last)
	stored.outdated = false
	return stored, b, nil
}

// exposesSecrets reports whether storing b would give a witness the inline secrets that a push of next keeps from it.
func (r *Manager) exposesSecrets(b, next config.Part) bool {
	if next.FileSetID == "" || b.FileSetID != "" || len(r.fullNodes()) == len(r.o.Node.Nodes()) {
		return false
	}
	f, err := r.inspect(b)
	return err != nil || len(f.InlineSecrets()) > 0
}

// irreversibleEdits returns those of the edited files that a rollback from next to the configuration previous cannot restore.
// b is the result of storeBaseline.
func (r *Manager) irreversibleEdits(ctx context.Context, edited edits, previous control.Item, b baseline, next config.Part) []string {
	if len(edited) == 0 || previous.Number == 0 {
		return edited.names()
	}
	earlier, _ := r.loadItem(ctx, previous) // after an error, no file counts as stored
	before, err := r.files.Manifest(earlier.FileSetID)
	after, secondErr := r.files.Manifest(next.FileSetID)
	hasFiles := earlier.FileSetID != "" && cmp.Or(err, secondErr) == nil
	var changed []string
	if hasFiles {
		changed = store.ChangedFiles(before, after)
	}
	return slices.DeleteFunc(edited.names(), func(name string) bool {
		return edited[name].isConfigFile || (hasFiles && filepath.IsLocal(name) && (!b.local || slices.Contains(changed, name)))
	})
}
