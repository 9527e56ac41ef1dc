package fallback

import (
	"context"
	"errors"
	"io/fs"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// tryHandOver hands a message over, and reports whether that has succeeded. The end of the period ends only the wait
// for a turn: a large message can itself slow down the disks, and would otherwise never get through.
func (q *Queue) tryHandOver(ctx context.Context, p *conditionPeriod, m *message) bool {
	if m.shard.handovers.Acquire(p.ctx, 1) != nil {
		return false
	}
	defer m.shard.handovers.Release(1)
	err := q.reload(m)
	if errors.Is(err, fs.ErrNotExist) {
		q.o.Log.Warn("a message has been moved out of the fallback queue", "id", m.id)
		return true
	}
	if err == nil {
		err = q.handOver(ctx, m.File)
	}
	if err != nil && ctx.Err() == nil {
		q.o.Log.Warn("cannot hand over a message from the fallback queue; retrying", "id", m.id, "error", err)
	}
	return err == nil
}

// handOver commits a message and its reports, and then deletes their file. No attempt may be in progress. It can be
// repeated after a failure at any step.
func (q *Queue) handOver(ctx context.Context, f *File) error {
	for _, g := range f.Groups() {
		if err := q.commitGroup(ctx, f, g); err != nil {
			return err
		}
	}
	return removeDurably(f.fs, f.path)
}

// commitGroup marks the file and commits one of its groups, unless the cluster already has that. The mark ends local
// delivery, so it comes as late as possible.
func (q *Queue) commitGroup(ctx context.Context, f *File, g event.Group) error {
	query, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, err := q.o.Cluster.HandoverID(query, g.ID)
	if err != nil {
		return err
	}
	if id == "" {
		return f.rename(handoverSuffix)
	}
	a := g.Events[0].(*event.Accepted)
	if err := q.transferContent(ctx, f, a, id); err != nil {
		return err
	}
	if a.JournalReport != "" {
		if id != g.ID { // the report must be in the shard of its message
			a.JournalReport = state.ImportIDs(a.JournalReport, []uint16{id.Shard()}, 1)[0]
		}
		report := g.Events[len(g.Events)-1].(*event.Accepted)
		report.Cause = id
		if err := q.transferContent(ctx, f, report, a.JournalReport); err != nil {
			return err
		}
	}
	if err := f.rename(handoverSuffix); err != nil {
		return err
	}
	if err := q.o.Cluster.HandOver(ctx, event.Group{ID: id, Events: g.Events}); err != nil {
		return err
	}
	q.o.Log.Info("handed over from the fallback queue", "id", id, "original", g.ID)
	return nil
}

// transferContent commits the parts of a stored message under its ID in the cluster, and turns a into the plaintext
// event that accepts it there.
func (q *Queue) transferContent(ctx context.Context, f *File, a *event.Accepted, id mail.MessageID) error {
	err := f.LoadContent(a, func(part *event.BodyPart) error {
		if err := q.o.Cluster.DecryptImport(a.ID, part); err != nil {
			return err
		}
		return q.o.Cluster.ImportPart(ctx, id, part)
	})
	if err != nil {
		return err
	}
	err = q.o.Cluster.DecryptImport(a.ID, a)
	a.ID = id
	return err
}
