package state

import (
	"bytes"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// Apply applies the groups of an entry that was committed at index in term, and returns one result per group.
// It is deterministic and accepts any decodable event. It panics if a stored row is corrupt.
//
// A group's time is raised in place to the shard's newest timestamp (PROTOCOL 20). A group touches only the
// rows of its own message.
func Apply(r Reader, w Writer, index, term uint64, e event.Entry) []Result {
	return new(Applier).Apply(r, copyingWriter{w}, index, term, e)
}

// copyingWriter copies keys and values, so that the underlying Writer may retain them.
type copyingWriter struct{ Writer }

// Set implements Writer.
func (w copyingWriter) Set(key, value []byte) { w.Writer.Set(bytes.Clone(key), bytes.Clone(value)) }

// Insert implements Writer.
func (w copyingWriter) Insert(key, value []byte) {
	w.Writer.Insert(bytes.Clone(key), bytes.Clone(value))
}

// Delete implements Writer.
func (w copyingWriter) Delete(key []byte) { w.Writer.Delete(bytes.Clone(key)) }

// Applier applies consecutive log entries and reuses its buffers between them. It is not safe for concurrent
// use. The zero value is ready.
type Applier struct{ applier entryApplier }

// Completed returns the messages that the last entry completed. The slice is valid until the next Apply.
func (a *Applier) Completed() []mail.MessageID { return a.applier.completed }

// Changes returns the last entry's changes to the counts of mail. The slice is valid until the next Apply.
func (a *Applier) Changes() []Change { return a.applier.changes }

// Apply applies an entry like the function Apply, except that the Writer must not retain keys or values.
func (a *Applier) Apply(r Reader, w Writer, index, term uint64, e event.Entry) []Result {
	f := &a.applier
	f.r = r
	f.w = w
	f.proposedTerm = e.Term
	f.term = term
	f.shard = shardRow{}
	f.appEventPosition = appEventPosition{index: index}
	f.completed = f.completed[:0]
	clear(f.changes)
	f.changes = f.changes[:0]
	if row, ok := r.Get(f.key.Shard()); ok {
		panicIfCorrupt(f.key.Shard(), codec.DecodeWith(&f.decoder, row, &f.shard, describeShard))
	}
	f.wall = e.Wall
	f.measured = e.Measured
	f.totals = currentTotals{}
	previous := f.shard.lastTimestamp
	results := make([]Result, len(e.Groups))
	for i := range e.Groups {
		f.encoder.Clear()
		results[i] = f.applyGroup(&e.Groups[i])
		f.firstDraft.reset()
	}
	if slices.Contains(results, Applied) {
		f.finishTotals(previous)
		w.Set(f.key.Shard(), codec.EncodeWith(&f.encoder, &f.shard, describeShard))
	}
	// Do not retain large values until the next entry.
	f.r = nil
	f.w = nil
	f.record = Record{}
	f.acceptedWithoutContent = event.Accepted{}
	f.claim = Claim{}
	return results
}

// entryApplier holds the state for applying one entry.
type entryApplier struct {
	r Reader
	w Writer
	// proposedTerm is the term in which the entry was proposed, and term the one in which it was committed.
	proposedTerm, term uint64
	appEventPosition
	// shard is written back once, after the last group.
	shard shardRow
	// wall is the entry's wall-clock time, or zero before format version 12.
	wall time.Time
	// measured is the entry's Measured.
	measured bool
	totals   currentTotals
	// The remaining fields are reusable scratch space for keys, encoding and decoding.
	key                    keys.Buffer
	decoder, encoder       codec.Fields
	record                 Record
	acceptedWithoutContent event.Accepted
	claim                  Claim
	closedRecords          historyRow
	// firstDraft is the current group's first draft. Most groups need no other.
	firstDraft draft
	// lastAccepted caches a result of acceptedOf.
	lastAccepted acceptedMemo

	// These fields hold reusable lists.
	inFlight []uint32
	// completed lists the messages that the entry has completed, and changes its changes to the counts of mail.
	completed []mail.MessageID
	changes   []Change
}

// applyGroup checks a group's term and timestamp, applies it, and returns the result.
func (ap *entryApplier) applyGroup(g *event.Group) Result {
	if g.At.IsZero() || len(g.Events) == 0 {
		return Malformed
	}
	if ap.proposedTerm != ap.term && slices.ContainsFunc(g.Events, isBoundToTerm) {
		return WrongTerm
	}
	if g.At.Before(ap.shard.lastTimestamp) {
		g.At = ap.shard.lastTimestamp
	}
	result := ap.dispatch(*g, g.At)
	if result == Applied {
		ap.shard.lastTimestamp = g.At
	}
	return result
}

// isBoundToTerm reports whether the event is valid only in the term in which it was decided: claims, doubts and
// decisions based on time (PROTOCOL 14).
func isBoundToTerm(e event.Event) bool {
	switch e := e.(type) {
	case *event.Claimed, *event.InDoubt, *event.Expired, *event.Warned, *event.Pruned, *event.Swept, *event.Discarded:
		return true
	case *event.EntryDeleted:
		return !e.Until.IsZero()
	case *event.Dismissed:
		return e.By == ""
	}
	return false
}

// dispatch applies a group according to its first event. An event about the shard, an upload or a shared entry
// must be alone in its group.
func (ap *entryApplier) dispatch(g event.Group, at time.Time) Result {
	single := len(g.Events) == 1
	switch e := g.Events[0].(type) {
	case *event.Pruned:
		if single && g.ID == "" {
			return ap.pruneHistory(e, at)
		}
	case *event.Discarded:
		if single && g.ID == "" && !e.Before.IsZero() {
			return ap.discardRetained(e)
		}
	case *event.Swept:
		if single && g.ID == "" {
			return ap.sweepUploads(e)
		}
	case *event.Suspended:
		if single && g.ID == "" {
			return ap.suspend(e, at)
		}
	case *event.Resumed:
		if g.ID != "" {
			return ap.applyMessageGroup(g, at)
		}
		if single {
			return ap.resume()
		}
	case *event.BodyPart:
		if single && g.ID != "" {
			return ap.storePart(g.ID, e, at)
		}
	case *event.EntrySet, *event.EntryDeleted, *event.EntriesFenced:
		if single && g.ID != "" {
			return ap.applyEntryChange(g.ID, e, at)
		}
	case *event.Audited:
		if single {
			return ap.applyAudited(e, at)
		}
	case *event.TotalsCopied:
		if single {
			return ap.storeCopiedTotals(e)
		}
	case *event.TotalsArchived:
		if single {
			return ap.markTotalsArchived(e)
		}
	case *event.Renewed:
		if single && g.ID != "" {
			return ap.renewUpload(g.ID, e, at)
		}
	case *event.Abandoned:
		if single && g.ID != "" {
			return ap.abandon(g.ID, e, at)
		}
	case *event.Resent:
		return ap.applyResent(g, e, at)
	case *event.BounceCompleted:
		if single {
			return ap.completeBounce(g.ID, e, at)
		}
	case *event.Dismissed:
		if single {
			return ap.applyDismissed(g.ID, e, at)
		}
	case *event.BounceReceived, *event.ComplaintReceived:
		return ap.applyFeedback(g, at)
	case *event.Returned:
		if single && e.Late {
			return ap.applyLateReturn(g.ID, e, at)
		}
		if g.ID != "" {
			return ap.applyMessageGroup(g, at)
		}
	case *event.InDoubt:
		if single && e.Withdrawn {
			return ap.applyWithdrawnInDoubt(g.ID, e, at)
		}
		if g.ID != "" {
			return ap.applyMessageGroup(g, at)
		}
	default:
		if g.ID != "" {
			return ap.applyMessageGroup(g, at)
		}
	}
	return Malformed
}

// applyMessageGroup applies a group about one message: its creation, its outcomes and the DSNs that they
// cause.
//
// An outcome affects only the recipients for which it is still current, possibly none. The group is Stale only
// if no event has any effect. A recipient that a late Delivered has completed therefore does not block the
// outcome of the others.
func (ap *entryApplier) applyMessageGroup(g event.Group, at time.Time) Result {
	var reports []*event.Accepted
	var effects groupEffects
	d, events, result := ap.draftForGroup(g, at)
	if result == UnknownMessage && slices.ContainsFunc(g.Events, overridesRemoval) {
		return ap.applyLateDeliveries(g, at)
	}
	if result != Applied {
		return result
	}
	for _, e := range events {
		if report, ok := e.(*event.Accepted); ok {
			reports = append(reports, report)
			continue
		}
		d.recordFailure(e)
		result := d.apply(e)
		switch {
		case result == Applied:
			d.records = append(d.records, ap.encodeRecord(at, e))
		case result != Stale || !isOutcome(e):
			return result
		}
		effects.add(e, result == Applied)
	}
	if !d.isNew() && !effects.anyApplied {
		return Stale
	}
	drafts, result := ap.acceptReports(g.ID, reports, effects, at)
	if result != Applied {
		return result
	}
	if d.isNew() && !hasJournalReport(d.accepted, drafts) {
		return Malformed
	}
	for _, report := range drafts {
		ap.commit(report)
	}
	ap.retainForBounces(d, drafts)
	if effects.keepFailed {
		ap.indexFailure(d)
	}
	ap.commit(d)
	ap.withdrawJournalReport(d.withdrawn, at)
	return Applied
}

// hasJournalReport reports whether the group contains the journal report that a new message names. It is true
// if the message names none (PROTOCOL 53).
func hasJournalReport(a *event.Accepted, reports []*draft) bool {
	return a.JournalReport == "" || slices.ContainsFunc(reports, func(d *draft) bool {
		return d.id == a.JournalReport && d.accepted.Journal
	})
}

// withdrawJournalReport removes the journal report of a message that was withdrawn before any attempt.
func (ap *entryApplier) withdrawJournalReport(report mail.MessageID, at time.Time) {
	if report == "" {
		return
	}
	if d, queued := ap.loadDraft(report, at); queued && d.completeAll(Removed) == Applied {
		d.records = append(d.records, ap.encodeRecord(at, &event.Removed{By: "quorumta", Reason: "its message was withdrawn"}))
		ap.commit(d)
	}
}

// draftForGroup returns the draft of the group's new or queued message, and the events that remain to be
// applied.
func (ap *entryApplier) draftForGroup(g event.Group, at time.Time) (*draft, []event.Event, Result) {
	if a, ok := g.Events[0].(*event.Accepted); ok && a.ID == g.ID {
		d, result := ap.accept(a, at)
		return d, g.Events[1:], result
	}
	d, ok := ap.loadDraft(g.ID, at)
	if !ok {
		return nil, nil, UnknownMessage
	}
	return d, g.Events, Applied
}

// isOutcome reports whether the event is a delivery outcome, which may be stale without invalidating its group
// (PROTOCOL 16).
func isOutcome(e event.Event) bool {
	switch e.Kind() {
	case event.KindReturned, event.KindInDoubt, event.KindDelivered, event.KindDeferred,
		event.KindFailed, event.KindExpired, event.KindWarned:
		return true
	}
	return false
}

// groupEffects summarizes which events of a group took effect.
type groupEffects struct {
	// anyApplied means that an event took effect. hasFailure means that an event calls for a bounce or delay
	// warning, and failureApplied that such an event took effect.
	anyApplied, hasFailure, failureApplied bool
	// keepFailed means that a failure with BounceLink.KeepFailed took effect.
	keepFailed bool
}

// add records an event and whether it took effect.
func (g *groupEffects) add(e event.Event, applied bool) {
	g.anyApplied = g.anyApplied || applied
	switch e.Kind() {
	case event.KindFailed, event.KindExpired, event.KindWarned, event.KindBounced:
		g.hasFailure = true
		g.failureApplied = g.failureApplied || applied
		link, _ := event.BounceLinkOf(e)
		g.keepFailed = g.keepFailed || (applied && link.KeepFailed)
	}
}

// acceptReports returns the drafts of the DSNs and journal reports in a group. It drops them if all of the
// group's failures were stale.
func (ap *entryApplier) acceptReports(cause mail.MessageID, reports []*event.Accepted, effects groupEffects, at time.Time) ([]*draft, Result) {
	if effects.hasFailure && !effects.failureApplied {
		return nil, Applied
	}
	var drafts []*draft
	for _, a := range reports {
		duplicate := slices.ContainsFunc(drafts, func(d *draft) bool { return d.id == a.ID })
		if a.Cause != cause || a.ID == cause || duplicate {
			return nil, Malformed
		}
		d, result := ap.accept(a, at)
		switch result {
		case Applied:
			drafts = append(drafts, d)
		case Duplicate: // already accepted
		default:
			return nil, result
		}
	}
	return drafts, Applied
}
