package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/fileutil"
	"quorumta/internal/goroutine"
	"quorumta/internal/memo"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

const (
	// appliedFile, in the data directory, records the last configuration applied.
	appliedFile = "configuration.json"
	// Retries back off exponentially from minBackoff to maxBackoff.
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
	// A node that has just reached the cluster may not see its peers as alive yet. For startupPeriod, it asks for
	// missing content every startupRetry, and for startupGrace that does not count as a failure.
	startupRetry  = 200 * time.Millisecond
	startupGrace  = 2 * time.Second
	startupPeriod = 30 * time.Second
)

// Options configures a Manager. All fields are required, except Loaded, AcceptedCopy, Admit, Validator, Inventory, Hazards, Mode, CountBlocked, CountUnreachable and the last two.
type Options struct {
	Node Cluster
	// File is the configuration file, and DataDir the data directory.
	File, DataDir string
	// Witness is set if the node must not store pushed files.
	Witness bool
	// Check validates a file as the check command does.
	Check func(ctx context.Context, q Candidate) Findings
	// Inventory lists the local files of the valid configuration at path.
	Inventory func(path string) Inventory
	// Hazards returns the reasons why switching to the valid configuration at path needs consent. previous is the
	// current version with its stored files, or nil if it has none.
	Hazards func(previous *config.File, path string) []api.Question
	// Reload reloads the file. After an error the node keeps the old configuration.
	Reload func(ctx context.Context) error
	// Validator is the node's validation of its own files.
	Validator Validator
	// Loaded returns the configuration that the node has loaded last. AcceptedCopy, which it requires, returns the last
	// accepted content of the file at an absolute path.
	Loaded       func() *config.File
	AcceptedCopy func(path string) ([]byte, error)
	// Admit, which Loaded requires too, returns an error if the node does not load the edited file at an absolute path.
	Admit func(path string) error
	// Mode returns the mode in the configuration that the node has loaded last.
	Mode func() Mode
	// IsReloadable reports whether a reload applies a change to a key.
	IsReloadable func(key string) bool
	// Preview replays recent mail through a shared configuration. newlyRejected is the share of the accepted
	// recipients that it would reject.
	Preview func(ctx context.Context, text []byte) (f *api.Preview, newlyRejected float64, err error)
	// Impact summarizes the effect of a configuration on the latest mail.
	Impact func(context.Context, api.ImpactRequest) (*api.ImpactResponse, error)
	// CountCredentials returns the number of usable credentials of each application.
	CountCredentials func() map[string]int
	// Attribute compiles the running and the last confirmed configuration, to find the cause of failures.
	Attribute func(confirmed []byte) (Attribution, error)
	// CountBlocked returns how many deliveries on this node wait for those of the hosts that are reachable, but began
	// to refuse sessions after the given time.
	CountBlocked func(hosts []string, since time.Time) int
	// CountUnreachable is like CountBlocked, for hosts that do not accept connections or do not complete a session.
	CountUnreachable func(hosts []string, since time.Time) int
	// OnRollback is called on an automatic rollback.
	OnRollback func(ctx context.Context, number uint64, reason string)
	Now        func() time.Time
	Log        *slog.Logger
	// Memo, if set, shares parsed files with the node.
	Memo *memo.Store
}

// Findings are the result of validating a file.
type Findings struct {
	// Output is the output of the check command.
	Output string
	// Invalid is set if the file has errors.
	Invalid bool
	// NoMailReason explains why the file would stop all mail that currently flows, or is "".
	NoMailReason string
	// Defects holds the harmful findings that Output omits because they are new.
	Defects Defects
}

// Manager is one node's part in configuration pushes. It is safe for concurrent use.
type Manager struct {
	o            Options
	writeMu      sync.Mutex // held while the file or a temporary copy is written
	trialCounter trialCounter
	// files holds the pushed files. versions caches the results of describeVersion by the number of the stored configuration.
	files    *store.FileSets
	versions sync.Map
	// summaries caches the results of summarize in the same way.
	summaries sync.Map
	// directory is changed only with writing held. switching is set meanwhile.
	directory *store.WorkingCopy
	switching atomic.Bool
	// applying is set from the download of a configuration until it has been loaded.
	applying atomic.Bool
	// keptEdits is set if the latest switch has left edited settings in the file.
	keptEdits atomic.Bool
	// reapply asks Run to apply the newest configuration even if it has done so before.
	reapply chan struct{}
	// syncRound is 1 at the start and is raised by Resync, which also signals resync. caughtUpRound is the last round
	// whose configuration Run has applied or failed to apply.
	syncRound, caughtUpRound atomic.Uint64
	resync                   chan struct{}
	// reloaded wakes Run after a reload.
	reloaded chan struct{}
	// newestAtStart is the number of the newest configuration when the node first reached the cluster. Run owns it.
	newestAtStart uint64

	// trialNumber is the configuration for which this process wrote the fallback file, or 0, and trialConfirmed the
	// configuration in that file. Run owns both.
	trialNumber    uint64
	trialConfirmed []byte

	mu              sync.Mutex  // guards the rest
	running         config.Part // has only a digest if the file changed while it was loaded
	startedNodePart config.Part // the node-specific part, as of the last load that left none of it for a restart
	loadedNodePart  config.Part // the node-specific part, as of the last load
	restartKeys     []string    // changed keys that need a restart
	applyErr        error       // why the newest push could not be applied
	file            fileStamp
	loadedFiles     loadedFiles
}

// Open returns a Manager and registers its RPCs. digest identifies the loaded configuration.
func Open(o Options, digest string) (*Manager, error) {
	r := &Manager{o: o, reapply: make(chan struct{}, 1), reloaded: make(chan struct{}, 1), resync: make(chan struct{}, 1)}
	r.syncRound.Store(1)
	if err := r.readStarted(digest); err != nil {
		return nil, err
	}
	r.recordFiles()
	r.register()
	return r, nil
}

// readStarted reads the configuration with which the node has started. After an error, only its digest is known.
func (r *Manager) readStarted(digest string) error {
	r.running = config.Part{Digest: digest}
	node, shared, err := r.readLoaded()
	if err != nil {
		return err
	}
	r.startedNodePart = node
	r.loadedNodePart = node
	if shared.Digest == digest {
		r.running = shared
	} else if f, _ := readFallback(r.o.File); f != nil && f.confirmed.Digest == digest { // Run reports an error
		r.running = f.confirmed
	}
	return nil
}

// register opens the store of pushed files and serves the RPCs of the other nodes' rollouts.
func (r *Manager) register() {
	r.files = store.NewFileSets(config.PushedFilesDir(r.o.File))
	r.directory = store.OpenWorkingCopy(r.o.File, r.files)
	r.directory.Memo = r.o.Memo
	store.MethodFetchFile.Handle(rpc.RegistryFor(r.o.Node), r.serveFiles)
	methodCheck.Handle(rpc.RegistryFor(r.o.Node), r.checkLocally)
	methodState.Handle(rpc.RegistryFor(r.o.Node), r.serveState)
	methodCounts.Handle(rpc.RegistryFor(r.o.Node), r.trialCounter.recent)
	methodVersion.Handle(rpc.RegistryFor(r.o.Node), r.serveVersion)
	methodReapply.Handle(rpc.RegistryFor(r.o.Node), r.serveReapply)
	methodSnapshot.Handle(rpc.RegistryFor(r.o.Node), r.serveSnapshot)
}

// RecordLoaded records the digest of the configuration that has just been loaded from the file, and the changed keys
// that need a restart.
func (r *Manager) RecordLoaded(digest string, restartKeys []string) {
	r.recordFiles()
	node, shared, err := r.readLoaded()
	if err != nil || shared.Digest != digest {
		shared = config.Part{Digest: digest}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = shared
	r.restartKeys = restartKeys
	if err == nil {
		r.loadedNodePart = node
		if !slices.ContainsFunc(restartKeys, isNodeSpecific) {
			r.startedNodePart = node
		}
	}
	goroutine.Signal(r.reloaded)
}

// serveReapply makes Run apply the newest configuration again, which overwrites manual edits.
func (r *Manager) serveReapply(context.Context, struct{}) (struct{}, error) {
	goroutine.Signal(r.reapply)
	return struct{}{}, nil
}

// RunsUnconfirmed reports whether the node runs a configuration on trial, as far as it knows. Before CaughtUp,
// that happens only if an older version applied it, which leaves no fallback file.
func (r *Manager) RunsUnconfirmed() bool {
	h := r.history()
	return h.isOnTrial() && r.runningDigest() == h.trial.Digest && r.mode() != ModeFiles
}

// Run applies pushed configurations and performs rollbacks until ctx ends.
func (r *Manager) Run(ctx context.Context) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	defer r.trialCounter.stop()
	workers.Go(func() { r.watchTrials(ctx) })
	workers.Go(func() { r.runFileMaintenance(ctx) })
	synced := make(chan uint64)
	workers.Go(func() { r.followMembers(ctx) })
	reconciled := make(chan struct{}, 1)
	workers.Go(func() { r.watchOutdated(ctx, reconciled) })
	workers.Go(func() { r.runMapSync(ctx, synced) })
	var syncedAt time.Time
	var round uint64 // 0 until the cluster map is known to be no older than this process
	for backoff, force := minBackoff, false; ctx.Err() == nil; {
		changed := r.o.Node.MapChanged()
		h := r.history()
		awaitsConfirmation := h.awaitsConfirmation(r.o.Now())
		err := r.reconcile(ctx, h, round != 0, awaitsConfirmation, force)
		if err == nil {
			err = r.resumeSwitch(ctx)
		}
		if ctx.Err() != nil {
			break
		}
		goroutine.Signal(reconciled)
		contentMissing := errors.Is(err, cluster.ErrNoContent)
		starting := contentMissing && (round == 0 || time.Since(syncedAt) < startupGrace)
		if !starting {
			r.recordFailure(h.newest.Number, err)
		}
		r.updateTrialMonitor(ctx, h, awaitsConfirmation && r.trialNumber == h.newest.Number && r.runningDigest() == h.trial.Digest)
		if !starting && (awaitsConfirmation || !r.RunsUnconfirmed()) {
			r.caughtUpRound.Store(round)
		}
		var retry, deadline <-chan time.Time
		switch {
		case contentMissing && time.Since(syncedAt) < startupPeriod:
			retry = time.After(startupRetry)
			backoff = minBackoff
		case err != nil:
			retry = time.After(backoff)
			backoff = timeutil.Backoff{Min: minBackoff, Max: maxBackoff}.Next(backoff)
		default:
			backoff = minBackoff
			force = false
		}
		if awaitsConfirmation {
			deadline = time.After(time.Unix(h.trial.UntilUnix, 0).Sub(r.o.Now()))
		}
		select {
		case <-changed:
		case <-retry:
		case <-deadline:
		case next := <-synced:
			if round == 0 {
				r.newestAtStart = r.history().newest.Number
			}
			round = next
			syncedAt = time.Now()
		case <-r.reloaded:
		case <-r.reapply:
			force = true
		case <-ctx.Done():
		}
	}
	return nil
}

// recordFailure stores the result of an attempt to apply a configuration, and logs a new error.
func (r *Manager) recordFailure(number uint64, err error) {
	r.mu.Lock()
	repeated := r.applyErr != nil && err != nil && r.applyErr.Error() == err.Error()
	r.applyErr = err
	r.mu.Unlock()
	if err == nil || repeated {
		return
	}
	if r.isRestrictedWitness() {
		r.o.Log.Error("failed to remove the secrets from this witness's configuration file; retrying", "error", err)
	} else {
		r.o.Log.Error("failed to apply the pushed configuration; keeping the current one and retrying", "number", number, "error", err)
	}
}

// reconcile makes the node run the configuration that h prescribes. synced means that h is not older than this
// process, and awaitsConfirmation that the newest configuration awaits confirmation. force overwrites manual edits.
func (r *Manager) reconcile(ctx context.Context, h *history, synced, awaitsConfirmation, force bool) error {
	if r.isRestrictedWitness() {
		return errors.Join(r.followFiles(h), r.dropSecrets(ctx))
	}
	if err := r.checkReadable(h); err != nil {
		return err
	}
	if r.mode() == ModeFiles {
		return r.followFiles(h)
	}
	restoreFailed := false // a later good configuration must get through even if the fallback no longer loads
	// Return to the last confirmed configuration, unless this process is running the current trial.
	if r.trialNumber == 0 || r.trialNumber != h.newest.Number || (h.isOnTrial() && !awaitsConfirmation) {
		err := r.restoreFallback(ctx)
		restoreFailed = err != nil
		if restoreFailed && (!synced || h.newest.Number == 0 || h.isOnTrial()) {
			return err
		}
	}
	last := r.lastApplied()
	switch {
	case h.newest.Number == 0, h.isOnTrial() && !(awaitsConfirmation && synced):
		return nil
	case !synced && h.newest.Number <= last.Number: // the stored map may be older than the file
		return nil
	case h.isOnTrial() && r.trialNumber != h.newest.Number:
		if err := r.saveFallback(ctx, &h.trial); err != nil {
			return err
		}
	}
	due := force || restoreFailed
	err := error(nil)
	if !due {
		due, err = r.shouldApply(ctx, h, last, synced)
	}
	if due && err == nil {
		err = r.apply(ctx, h.newest, last, force || restoreFailed || h.isOnTrial())
	}
	if err != nil {
		return err
	}
	if restoreFailed || (!h.isOnTrial() && r.trialNumber != 0) {
		return r.removeFallback()
	}
	return nil
}

// appliedRecord is the content of appliedFile.
type appliedRecord struct {
	Number uint64 `json:"number"`
	Hash   []byte `json:"hash"`
	// Digest is the file's shared part at that time. A different one now indicates a manual edit.
	Digest string `json:"digest"`
	// Skipped is set if the configuration was never installed, because the node's file took precedence.
	Skipped bool `json:"skipped,omitempty"`
	// SettingsOnly is set if the configuration has no files.
	SettingsOnly bool `json:"settings_only,omitempty"`
	// Original is the digest that the node ran before its directory became a working copy, and OriginalFiles lists the
	// files that it had then. Either may be unknown.
	Original      string          `json:"original,omitempty"`
	OriginalFiles *store.Manifest `json:"original_files,omitempty"`
}

// apply writes and loads the configuration x. overwrite replaces edited settings even if x changes only files.
func (r *Manager) apply(ctx context.Context, x control.Item, last appliedRecord, overwrite bool) error {
	r.applying.Store(true)
	defer r.applying.Store(false)
	shared, err := r.loadComplete(ctx, x)
	if err != nil {
		return err
	}
	r.summarize(ctx, r.history(), x)
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	keep := !overwrite && shared.Digest != last.Digest && r.canKeepEdits(shared)
	err = r.installLocked(ctx, store.InstallOptions{Shared: shared, Provenance: provenance(x), AppliedDigest: last.Digest, KeepEdits: keep})
	if err == nil {
		record := appliedRecord{
			Number: x.Number, Hash: x.Hash, Digest: shared.Digest, SettingsOnly: shared.FileSetID == "",
			Original: last.Original, OriginalFiles: last.OriginalFiles,
		}
		r.addOriginal(&record)
		err = r.recordApplied(record)
	}
	if err == nil {
		r.o.Log.Info("applied the pushed configuration", "number", x.Number, "by", x.By)
	}
	return err
}

// recordApplied writes appliedFile.
func (r *Manager) recordApplied(a appliedRecord) error {
	text, err := json.Marshal(a)
	if err == nil {
		err = fileutil.ReplaceAtomically(filepath.Join(r.o.DataDir, appliedFile), text)
	}
	if err != nil {
		return fmt.Errorf("cannot record which configuration the node has applied: %w", err)
	}
	return nil
}

// provenance returns the comment that says where a file's shared part came from.
func provenance(x control.Item) string {
	return config.StoredProvenancePrefix +
		fmt.Sprintf("configuration %d, pushed on %s by %s", x.Number, time.Unix(x.At, 0).UTC().Format(time.DateTime), authorName(x))
}

// authorName returns who stored the configuration x, as one word and without the note that marks a rollback.
func authorName(x control.Item) string {
	return sanitizeWord(cmp.Or(api.RolledBackBy(x.By), x.By))
}

// lastApplied reads appliedFile. If it is missing or unreadable it returns the zero value, so the newest push
// is applied again.
func (r *Manager) lastApplied() (t appliedRecord) {
	text, err := os.ReadFile(filepath.Join(r.o.DataDir, appliedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return t
	}
	if err == nil {
		err = json.Unmarshal(text, &t)
	}
	if err != nil {
		r.o.Log.Warn("cannot read which configuration was last applied; applying the latest one again", "error", err)
		return appliedRecord{}
	}
	return t
}

// DiffersFromLatest reports whether the running configuration differs from the latest push, which the node should run.
func (r *Manager) DiffersFromLatest() bool {
	newest := r.prescribedConfig(r.history())
	return newest.Number != 0 && newest.Label != r.runningDigest()
}

// runningDigest returns the digest of the running configuration.
func (r *Manager) runningDigest() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running.Digest
}

// RunningText returns the shared part of the running configuration, which the file may no longer hold.
func (r *Manager) RunningText() ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running.Text == nil {
		return nil, errors.New("this node's configuration file changed while it was being loaded; reload the node")
	}
	return r.running.Text, nil
}
