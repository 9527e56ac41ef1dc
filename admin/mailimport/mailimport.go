// Package mailimport adds the queued mail and the dead letters in data directories to a running cluster.
//
// A directory may be damaged, diverged or obsolete, and may belong to a witness or to another cluster. It is
// only read. A message is added, in the state "restored", if the cluster has not committed its acceptance and
// its content matches its checksum. The cluster recognizes an earlier import, so one can be repeated.
//
// A recipient that has completed in any of the directories is dropped, also from messages that the cluster
// already has in the state "restored".
package mailimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"quorumta/admin/api"
	"quorumta/internal/encryption"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// concurrency is the number of messages that are added at once, so that they share commits.
	concurrency = 16
	// maxEventBytes keeps a request below the admin API's limit after it has been encoded in base64.
	maxEventBytes = 700 << 10
)

// Options configures an import.
type Options struct {
	// Cluster is the client of any node of the running cluster.
	Cluster *api.Client
	// By names the operator in the audit log.
	By string
	// DryRun reads, compares and verifies, but adds nothing.
	DryRun bool
	// RecordCompleted adds the completed messages that the cluster has never seen to its history, so that a later import
	// of another directory does not queue them.
	RecordCompleted bool
	// onlyMissing ignores the restored messages that the cluster already has.
	onlyMissing bool
}

// Result describes the import of one directory.
type Result struct {
	Directory string `json:"directory"`
	// Imported lists the messages that were added or, in a dry run, would be.
	Imported []ImportedMessage `json:"imported"`
	// Skipped counts the messages that the cluster had already accepted.
	Skipped int `json:"skipped"`
	// Completed lists the messages that were not added because other directories show that they have left the queue.
	Completed []mail.MessageID `json:"completed,omitempty"`
	// Updated lists the cluster's restored messages that were, or would be, updated with this directory's outcomes.
	Updated []mail.MessageID `json:"updated,omitempty"`
	// Recorded counts the completed messages that were added to the cluster's history.
	Recorded int `json:"recorded,omitempty"`
	// Unfinished lists the uploads that were never accepted.
	Unfinished []mail.MessageID `json:"unfinished,omitempty"`
	// Incomplete lists the messages that the cluster lacks and that cannot be added from this directory.
	Incomplete []IncompleteMessage `json:"incomplete"`
	// Problems describes unreadable data, which may contain further messages.
	Problems []string `json:"problems"`
	// InUse is set if nothing was read because a node is running on the directory. Problems has the details.
	InUse bool `json:"in_use,omitempty"`
}

// ImportedMessage is a message that the cluster lacked.
type ImportedMessage struct {
	ID mail.MessageID `json:"id"`
	// Original is its ID in the directory, if it could not keep that.
	Original mail.MessageID `json:"original,omitempty"`
	// AllRecipients is set if it has all recipients of its envelope again, including completed ones.
	AllRecipients bool `json:"all_recipients,omitempty"`
	// DeadLetter is set if it has recipients again whose failure its sender was never told about.
	DeadLetter bool `json:"dead_letter,omitempty"`
}

// IncompleteMessage is a message that cannot be added.
type IncompleteMessage struct {
	ID     mail.MessageID `json:"id"`
	Reason string         `json:"reason"`
}

// IsComplete reports whether every message in the directory was found and could be read.
func (r *Result) IsComplete() bool { return len(r.Incomplete)+len(r.Problems) == 0 }

// importRun holds the state that the directories of one import share.
type importRun struct {
	o         Options
	importers []*importer

	mu    sync.Mutex // guards added, and the results and maps of the importers
	added map[mail.MessageID]bool
}

// importer imports one directory.
type importer struct {
	*importRun
	source   string // absolute path of the directory
	dir      *dataDir
	replicas []*replica

	result     *Result
	handled    map[mail.MessageID]bool // imported, skipped or completed
	incomplete map[mail.MessageID]error
}

// Run imports the mail in data directories, and returns a result for each. After an error the results describe what
// was done until then.
func Run(ctx context.Context, paths []string, o Options) ([]*Result, error) {
	run := &importRun{o: o, added: map[mail.MessageID]bool{}}
	var results []*Result
	for _, path := range paths {
		result := &Result{Directory: path, Imported: []ImportedMessage{}, Incomplete: []IncompleteMessage{}, Problems: []string{}}
		results = append(results, result)
		if err := run.open(result); err != nil {
			result.Problems = append(result.Problems, err.Error())
			result.InUse = errors.Is(err, errDataDirInUse)
		}
	}
	err := run.importMissing(ctx)
	if err == nil && o.RecordCompleted {
		err = run.recordCompleted(ctx)
	}
	// This comes last, so that it also covers the messages that another node has imported meanwhile.
	if err == nil && !o.onlyMissing && len(run.importers) > 0 {
		err = run.updateRestored(ctx)
	}
	for _, im := range run.importers {
		im.finish()
	}
	return results, err
}

// open opens the directory of a result and replays its logs.
func (b *importRun) open(result *Result) error {
	source, err := filepath.Abs(result.Directory)
	if err != nil {
		return err
	}
	dir, err := openDataDir(result.Directory)
	if err != nil {
		return err
	}
	im := &importer{importRun: b, source: source, dir: dir, result: result, handled: map[mail.MessageID]bool{}, incomplete: map[mail.MessageID]error{}}
	for _, shard := range dir.Shards() {
		im.replicas = append(im.replicas, replay(shard, false))
	}
	b.importers = append(b.importers, im)
	return nil
}

// importMissing adds the messages that the cluster lacks. It tries the copy with the longest history first, which
// has the latest hold and route.
func (b *importRun) importMissing(ctx context.Context) error {
	for _, step := range []func(*importer, context.Context, *replica) error{(*importer).importNewest, (*importer).importRemaining} {
		for _, im := range b.importers {
			for _, r := range im.replicas {
				if err := step(im, ctx, r); err != nil {
					return fmt.Errorf("%s: %w", im.result.Directory, err)
				}
			}
		}
	}
	for _, im := range b.importers {
		if err := im.importFallback(ctx); err != nil {
			return fmt.Errorf("%s: %w", im.result.Directory, err)
		}
	}
	return nil
}

// importNewest imports the messages for which no other directory has a longer history than r.
func (im *importer) importNewest(ctx context.Context, r *replica) error {
	if len(im.importers) == 1 {
		return nil // there is no choice, so importRemaining suffices
	}
	return im.importAll(ctx, r, slices.DeleteFunc(r.messageIDs(), func(id mail.MessageID) bool {
		copies := im.copies(id)
		return len(copies) == 0 || copies[0].replica != r
	}))
}

// importRemaining imports the remaining messages of one replica. If there is damage, it also replays the whole log by
// itself, which has a second copy of recent messages.
func (im *importer) importRemaining(ctx context.Context, full *replica) error {
	ids := slices.DeleteFunc(full.messageIDs(), func(id mail.MessageID) bool { return im.handled[id] })
	if err := im.importAll(ctx, full, ids); err != nil || !im.isDamaged() {
		return err
	}
	log := replay(full.shard, true)
	return im.importAll(ctx, log, slices.DeleteFunc(log.messageIDs(), func(id mail.MessageID) bool {
		return im.handled[id] || full.hasCompleted(id)
	}))
}

// isDamaged reports whether anything but an unfinished upload could not be read so far.
func (im *importer) isDamaged() bool {
	for _, err := range im.incomplete {
		if !errors.Is(err, errUnfinished) {
			return true
		}
	}
	return len(im.dir.Problems()) > 0
}

// finish completes the result and closes the directory.
func (im *importer) finish() {
	defer im.dir.Close()
	r := im.result
	r.Problems = append(r.Problems, im.dir.Problems()...)
	slices.SortFunc(r.Imported, func(a, b ImportedMessage) int { return cmp.Compare(a.ID, b.ID) })
	slices.Sort(r.Completed)
	slices.Sort(r.Updated)
	for _, id := range slices.Sorted(maps.Keys(im.incomplete)) {
		err := im.incomplete[id]
		if im.handled[id] {
			continue
		}
		switch {
		case im.added[id]: // from another directory
			r.Skipped++
		case errors.Is(err, errUnfinished) && len(r.Problems) == 0:
			r.Unfinished = append(r.Unfinished, id)
		default:
			r.Incomplete = append(r.Incomplete, IncompleteMessage{id, err.Error()})
		}
	}
}

// importAll imports those of a replica's messages that the cluster lacks.
func (im *importer) importAll(ctx context.Context, r *replica, ids []mail.MessageID) error {
	for page := range slices.Chunk(ids, api.MaxImportIDs) {
		check, err := im.o.Cluster.ImportCheck(ctx, page)
		if err != nil {
			return fmt.Errorf("cannot determine which messages the cluster has: %w", err)
		}
		for _, id := range page {
			if check.Missing[id] == "" || im.added[id] { // in a dry run, the cluster still lacks it
				delete(check.Missing, id)
				im.handled[id] = true
				im.result.Skipped++
			}
		}
		for batch := range slices.Chunk(slices.Sorted(maps.Keys(check.Missing)), concurrency) {
			errs := make([]error, len(batch))
			var workers goroutine.Group
			for i, id := range batch {
				workers.Go(func() { errs[i] = im.importOne(ctx, r, id, check.Missing[id], check.Keys) })
			}
			workers.Wait()
			if err := errors.Join(errs...); err != nil {
				return err
			}
		}
	}
	return nil
}

// errRejected means that the cluster responded but did not accept a message.
var errRejected = errors.New("the cluster rejected it")

// importOne imports a message under newID, or records why it is incomplete. keys are those of the node that receives
// it. A message without queued recipients is only recorded as completed.
func (im *importer) importOne(ctx context.Context, r *replica, id, newID mail.MessageID, keys []encryption.KeyID) error {
	imported := ImportedMessage{ID: newID}
	if newID != id {
		imported.Original = id
	}
	m, err := r.readMessage(id)
	if m != nil {
		m.merge(im.copies(id))
		queued, deadLetterCount := m.countQueued()
		imported.DeadLetter = deadLetterCount > 0
		if queued == 0 {
			im.mu.Lock()
			defer im.mu.Unlock()
			im.handled[id] = true
			im.result.Completed = append(im.result.Completed, id)
			return nil
		}
	}
	if err == nil && m.accepted.IsEncrypted() && !slices.Contains(keys, m.accepted.Encryption.Key) {
		err = &encryption.MissingKeyError{ID: m.accepted.Encryption.Key}
	}
	if err == nil && !im.o.DryRun {
		err = im.send(ctx, r, m, &imported)
		if err != nil && !errors.Is(err, errRejected) {
			return fmt.Errorf("message %s: %w", id, err)
		}
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	if err != nil {
		im.incomplete[id] = cmp.Or(im.incomplete[id], err)
		return nil
	}
	delete(im.incomplete, id)
	im.handled[id] = true
	im.added[id] = true
	im.result.Imported = append(im.result.Imported, imported)
	return nil
}

// send adds a message to the cluster. If its changes are too large or do not apply, it is added without them:
// a duplicate for some recipients is better than a lost message.
func (im *importer) send(ctx context.Context, r *replica, m *message, imported *ImportedMessage) error {
	request := func(events ...event.Event) api.ImportRequest {
		entry := event.Entry{Groups: []event.Group{{ID: imported.ID, Events: events}}}
		return api.ImportRequest{ID: imported.ID, Original: imported.Original, Directory: im.source, By: im.o.By, Events: event.Encode(entry)}
	}
	a := &m.accepted
	for n := range a.Parts {
		part, err := r.part(a.ID, n)
		if err == nil {
			err = im.o.Cluster.ImportPart(ctx, request(&event.BodyPart{Submitter: a.Submitter, N: n, Content: part, KeyID: a.Encryption.Key}))
		}
		if errors.Is(err, api.ErrPartRejected) {
			return fmt.Errorf("%w: %v", errRejected, err)
		}
		if err != nil {
			return err
		}
	}
	err := im.commit(ctx, request(slices.Concat([]event.Event{a}, m.changes, m.hold)...))
	if errors.Is(err, errRejected) && len(m.changes) > 0 {
		imported.AllRecipients = true
		err = im.commit(ctx, request(append([]event.Event{a}, m.hold...)...))
	}
	return err
}

// commit sends the request that adds a message.
func (im *importer) commit(ctx context.Context, q api.ImportRequest) error {
	if len(q.Events) > maxEventBytes {
		return fmt.Errorf("%w: its list of recipients is too large", errRejected)
	}
	done, err := im.o.Cluster.Import(ctx, q)
	if err == nil && len(done.ImportErrors) > 0 {
		err = fmt.Errorf("%w: %s", errRejected, done.ImportErrors[0])
	}
	return err
}
