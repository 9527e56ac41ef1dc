package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// ImportID returns the ID under which a message from another data directory can be imported, or "" if the
// cluster has committed its acceptance or an earlier import. Only shard leaders are trusted to answer.
//
// A message keeps its ID unless its shard is being deleted or the ID was canceled. It then gets one that is
// derived from the original, so that a repeated import finds it.
func (q *Queue) ImportID(ctx context.Context, original mail.MessageID) (mail.MessageID, error) {
	shards := q.members.Shards()
	if len(shards) == 0 {
		return "", query.ErrNoMap
	}
	var freeID mail.MessageID
	for round := 0; ; round++ {
		canceled := false
		for _, id := range importCandidates(original, shards, round) {
			history, err := q.committedHistory(ctx, id)
			switch {
			case err != nil:
				return "", err
			case len(history) > 0 && !wasCanceled(history):
				return "", nil
			case len(history) > 0:
				canceled = true
			case freeID == "" && q.mayImportTo(id.Shard(), id == original):
				freeID = id
			}
		}
		if round == 0 || canceled {
			continue
		}
		if freeID == "" {
			return "", fmt.Errorf("%w: no shard is accepting mail", intake.ErrUnavailable)
		}
		return freeID, nil
	}
}

// mayImportTo reports whether a shard can take an imported message. One that is retiring takes only its own
// messages, so that they keep their IDs.
func (q *Queue) mayImportTo(shard uint16, isOriginalShard bool) bool {
	s, ok := q.node.Map().Shard(shard)
	return ok && s.SealedVersion == 0 && (isOriginalShard || !s.Retiring)
}

// importCandidates returns the IDs that an imported message may have. Round 0 has the original ID, if its shard
// exists, and each later round has one ID for each shard.
func importCandidates(original mail.MessageID, shards []uint16, round int) (ids []mail.MessageID) {
	if round == 0 {
		if slices.Contains(shards, original.Shard()) {
			ids = append(ids, original)
		}
		return ids
	}
	return state.ImportIDs(original, shards, round)
}

// committedHistory returns the history of an ID as the shard's leader has it.
func (q *Queue) committedHistory(ctx context.Context, id mail.MessageID) ([]state.Record, error) {
	if err := q.awaitLeader(ctx, id.Shard()); err != nil {
		return nil, err
	}
	history, isStale, err := q.queries.History(ctx, id)
	if err == nil && isStale {
		err = fmt.Errorf("%w: the leader of shard %d is not responding", intake.ErrUnavailable, id.Shard())
	}
	return history, err
}

// wasCanceled reports whether a history is that of an ID that never became a message, or of an import that was
// withdrawn because no second zone stored it.
func wasCanceled(history []state.Record) bool {
	removed, ok := history[len(history)-1].Event.(*event.Removed)
	return history[0].Event.Kind() != event.KindAccepted ||
		(ok && removed.Withdrawn && slices.ContainsFunc(history, func(r state.Record) bool { return state.IsImportHold(r.Event) }))
}

// ImportPart stores a plaintext part of the content of a message that Import then adds. It can be repeated.
func (q *Queue) ImportPart(ctx context.Context, id mail.MessageID, part *event.BodyPart) error {
	result, err := q.proposeImport(ctx, event.Group{ID: id, Events: []event.Event{part}})
	if err == nil && !result.OK() {
		err = fmt.Errorf("%w: the queue did not store the content of %s (result %q)", ErrRefused, id, result)
	}
	return err
}

// Import adds a message from another data directory, suspended until an operator resumes it. a must be
// plaintext and have the ID that ImportID returned. changes are the events that led to its current recipients and route, and hold is
// its hold, if it has one. Import can be repeated. It returns ErrRefused if the events do not apply; the other
// errors are those of ApplyAction.
func (q *Queue) Import(ctx context.Context, a *event.Accepted, changes []event.Event, hold event.Held) error {
	for _, e := range changes {
		if !slices.Contains([]event.Kind{event.KindHeld, event.KindReleased, event.KindExpanded, event.KindEdited, event.KindRerouted}, e.Kind()) {
			return fmt.Errorf("%w: an imported message cannot have the event %q", ErrRefused, e.Kind())
		}
	}
	// A deduplication key could make the shard drop the message, and a journal report is imported separately.
	withoutContent := *a
	withoutContent.DedupKey = event.DedupKey{}
	withoutContent.JournalReport = ""
	events := slices.Concat([]event.Event{&withoutContent}, changes, []event.Event{state.ImportHold(hold.By, hold.Reason)})
	result, err := q.proposeImport(ctx, event.Group{ID: a.ID, Events: events})
	switch {
	case err != nil || result.OK():
		return err
	case result == state.Abandoned:
		return fmt.Errorf("%w: the import of %s was withdrawn, for example because no second zone stored it", intake.ErrUnavailable, a.ID)
	}
	return fmt.Errorf("%w: the queue did not accept %s (result %q)", ErrRefused, a.ID, result)
}

// ImportChanges applies Expanded and Edited events to a restored message, to match a newer copy of it. It returns
// ErrRefused if the recipients have changed meanwhile; the other errors are those of ApplyAction.
func (q *Queue) ImportChanges(ctx context.Context, id mail.MessageID, changes []event.Event) error {
	result, err := q.proposeImport(ctx, event.Group{ID: id, Events: changes})
	if err == nil && !result.OK() {
		err = fmt.Errorf("%w: message %s was changed concurrently (result %q)", ErrRefused, id, result)
	}
	return err
}

// proposeImport proposes a group that adds content to a shard, until its result is known.
func (q *Queue) proposeImport(ctx context.Context, g event.Group) (state.Result, error) {
	if err := errors.Join(q.checkShardExists(g.ID), q.checkFormatVersion(g)); err != nil {
		return 0, err
	}
	if err := q.members.CheckAccepting(g.ID.Shard()); errors.Is(err, cluster.ErrDiskFull) {
		return 0, fmt.Errorf("%w: %w", intake.ErrDiskFull, err)
	}
	result, outcomeUnknown, err := q.proposeOperation(ctx, g)
	return result, markOutcomeUnknown(err, outcomeUnknown)
}

// importHints spares a replica without imported messages from being scanned for each count.
type importHints struct {
	// scanned is set once the state has been scanned, and seen once it has had an imported message.
	scanned, hasImported atomic.Bool
}

// countImported implements query.Options.CountImported. It skips the scan if an earlier one has shown that the shard
// has no imported messages.
func (ss *shards) countImported(id uint16, r state.Reader) uint64 {
	ss.mu.Lock()
	s := ss.byID[id]
	ss.mu.Unlock()
	if s == nil || (s.imports.scanned.Load() && !s.imports.hasImported.Load()) {
		return 0
	}
	found, additional := state.CountImported(r)
	if found > 0 {
		s.imports.hasImported.Store(true)
	}
	s.imports.scanned.Store(true)
	return additional
}
