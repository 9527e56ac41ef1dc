package rollout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/cluster/store/backup"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
)

// The files of a directory are uploaded to one full node, and the configuration's text names them by their ID.
// The other full nodes fetch them when they validate that text, and always before they write it to their file.
// Witnesses store only the text.

const (
	// fileMaintenanceInterval is how often a node repairs and prunes its pushed files.
	fileMaintenanceInterval = time.Minute
)

// fullNodes returns the members that are not witnesses.
func (r *Manager) fullNodes() []health.NodeStatus {
	return slices.DeleteFunc(r.o.Node.Nodes(), func(n health.NodeStatus) bool { return n.Witness })
}

// isFullNode reports whether the named node is a member and not a witness.
func (r *Manager) isFullNode(name string) bool {
	return slices.ContainsFunc(r.fullNodes(), func(n health.NodeStatus) bool { return n.Name == name })
}

// serveFiles implements store.MethodFetchFile.
func (r *Manager) serveFiles(ctx context.Context, request store.FetchRequest) (rpc.Raw, error) {
	if caller := rpc.Caller(ctx); !r.isFullNode(caller) {
		return nil, fmt.Errorf("%s is not a full member of the cluster, so it cannot fetch pushed files", caller)
	}
	return r.files.ServeFetch(request)
}

// fetchFiles makes a full node store the files with this ID, which may be "".
func (r *Manager) fetchFiles(ctx context.Context, id string) error {
	if r.o.Witness {
		return nil
	}
	peers := store.Peers{Call: r.o.Node.Call}
	for _, n := range r.fullNodes() {
		responds := n.Alive || n.Name == rpc.Caller(ctx) // a caller that has just started may not have reported yet
		if responds && n.Name != r.o.Node.Name() {
			peers.Names = append(peers.Names, n.Name)
		}
	}
	err := r.files.Fetch(ctx, id, peers)
	if errors.Is(err, store.ErrIncomplete) {
		return errutil.Mark(err, cluster.ErrNoContent)
	}
	return err
}

// VerifyFiles returns an error unless the node has exactly the stored files that f reads.
func (r *Manager) VerifyFiles(f *config.File) error {
	if r.o.Witness {
		return nil
	}
	return r.files.Verify(f.StoredSetID())
}

// Stage begins an upload of files.
func (r *Manager) Stage(q api.StageRequest) (*api.StageResponse, error) {
	if r.o.Witness {
		return nil, fmt.Errorf("%s is a witness, which never receives keys or tables; run the command on a full node", r.o.Node.Name())
	}
	if q.Manifest == nil {
		return &api.StageResponse{Key: r.files.ChecksumKey(r.runningFileSetID()), AcceptsCheckouts: true}, nil
	}
	m, err := store.ParseManifest(q.Manifest)
	if err != nil {
		return nil, err
	}
	own, err := config.DecodeLeniently(r.o.Memo, r.ownSettings().Text, r.o.File, r.o.Node.Name())
	if err == nil {
		err = m.RejectKeysOf(own)
	}
	if err != nil {
		return nil, err
	}
	missing, err := r.files.Begin(m)
	return &api.StageResponse{Missing: missing}, err
}

// Upload stores a part of a staged file.
func (r *Manager) Upload(q api.UploadRequest) error {
	return r.files.Write(q.ID, q.File, q.Offset, q.Data)
}

// runningFileSetID returns the ID of the files that the node runs with, or "".
func (r *Manager) runningFileSetID() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running.FileSetID
}

// checkFilesPushable returns an error if shared must not be sent to the members.
func (r *Manager) checkFilesPushable(shared config.Part) error {
	if shared.FileSetID == "" {
		return nil
	}
	f, err := config.DecodeLeniently(r.o.Memo, shared.Text, r.pushedPath(), "")
	if err != nil {
		return err
	}
	return store.RejectInlineSecrets(f)
}

// requireStored returns an error unless a majority of the full nodes has stored the files of shared. A node does
// so before it validates a configuration.
func (r *Manager) requireStored(shared config.Part, checked []api.NodePushResult) error {
	stored := 0
	fullNodeCount := len(r.fullNodes())
	for _, n := range checked {
		if !n.Down && !n.Invalid && r.isFullNode(n.Name) {
			stored++
		}
	}
	if shared.FileSetID != "" && 2*stored <= fullNodeCount {
		return fmt.Errorf("nothing was changed, because only %d of the %d full nodes could store the files, and a push needs a majority; start the others, or remove those that are gone", stored, fullNodeCount)
	}
	return nil
}

// referencedFiles returns the IDs of the files of all configurations in h, starting with those that the cluster
// runs or would roll back to. essential is the number of these.
func (r *Manager) referencedFiles(ctx context.Context, h *history) (ids []string, essential int, err error) {
	items := []control.Item{h.newest}
	if h.isOnTrial() {
		items = append(items, h.trial.item)
	}
	current := len(items)
	items = append(items, h.configs...)
	evictDropped(&r.versions, h)
	for i, x := range items {
		if x.Number == 0 {
			continue
		}
		v, err := r.describeVersion(ctx, x)
		if err != nil {
			return nil, 0, err
		}
		if v.fileSetID != "" && !slices.Contains(ids, v.fileSetID) {
			ids = append(ids, v.fileSetID)
		}
		if i < current {
			essential = len(ids)
		}
	}
	return ids, essential, nil
}

// BackUpFiles returns the files of the stored configurations, or nil if there are none. It leaves out those of an
// earlier configuration that no reachable node has.
func (r *Manager) BackUpFiles(ctx context.Context) (backup.Source, error) {
	ids, essential, err := r.referencedFiles(ctx, r.history())
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	if r.o.Witness {
		return nil, fmt.Errorf("%s is a witness and lacks the files of the pushed configuration; make the backup on a full node", r.o.Node.Name())
	}
	var available []string
	for i, id := range ids {
		switch err := r.fetchFiles(ctx, id); {
		case err == nil:
			available = append(available, id)
		case i < essential:
			return nil, fmt.Errorf("cannot back up the pushed configuration: %w", err)
		default:
			r.o.Log.Warn("the backup omits the files of an earlier configuration", "error", err)
		}
	}
	return r.files.Archive(available)
}

// runFileMaintenance runs the upkeep of a full node's files after each push and at intervals, until ctx ends.
func (r *Manager) runFileMaintenance(ctx context.Context) {
	maintainedNumber := uint64(0)
	lastLogged := ""
	tick := time.NewTicker(fileMaintenanceInterval)
	defer tick.Stop()
	for !r.o.Witness && ctx.Err() == nil {
		changed := r.o.Node.MapChanged()
		if number := r.history().newest.Number; number != maintainedNumber {
			maintainedNumber = number
			if err := r.maintainFiles(ctx); err != nil && ctx.Err() == nil && err.Error() != lastLogged {
				lastLogged = err.Error()
				r.o.Log.Warn("failed to fetch or prune the files of pushed configurations; retrying", "error", err)
			}
		}
		select {
		case <-changed:
		case <-tick.C:
			// No configuration has this number, so the next iteration runs the upkeep.
			maintainedNumber = ^uint64(0)
		case <-ctx.Done():
		}
	}
}

// maintainFiles fetches or repairs the files of all retained configurations, so that a rollback works after any number
// of nodes has been replaced, and prunes the others.
func (r *Manager) maintainFiles(ctx context.Context) error {
	dir := config.PushedFilesDir(r.o.File)
	if _, err := os.Stat(dir); err != nil && (r.history().newest.Number == 0 || r.mode() == ModeFiles) {
		return nil
	}
	for r.syncMap(ctx) != nil { // an outdated map may lack a push that counts on this node's copy
		if ctx.Err() != nil {
			return nil
		}
	}
	ids, _, err := r.referencedFiles(ctx, r.history())
	if err != nil {
		return err
	}
	if id := r.runningFileSetID(); !slices.Contains(ids, id) {
		ids = append(ids, id)
	}
	var errs []error
	for _, id := range ids {
		if r.files.Verify(id) != nil {
			errs = append(errs, r.fetchFiles(ctx, id))
		}
	}
	h := r.history()
	for _, x := range h.configs {
		r.summarize(ctx, h, x)
	}
	ids = append(ids, r.directory.FileSetIDs()...)
	for _, suffix := range []string{"", store.PreviousSuffix, FallbackSuffix} {
		_, shared, err := config.ReadParts(r.o.Memo, r.o.File+suffix)
		if err != nil && suffix == "" {
			return errors.Join(errs...) // the file is being edited
		}
		ids = append(ids, shared.FileSetID)
	}
	return errors.Join(append(errs, r.files.Prune(ids, time.Now()))...)
}
