package fallback

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"quorumta/internal/encryption"
	"quorumta/internal/errutil"
	"quorumta/mail"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// clusterTimeout is how long the cluster may stall an upload that could fall back, since devices do not wait long.
// A submission that is given up is withdrawn or recorded as in doubt (PROTOCOL 19).
const clusterTimeout = 3 * time.Second

// Upload is a message that is being received. It goes to the cluster if possible, and otherwise to the fallback queue.
// It is not safe for concurrent use.
type Upload struct {
	q      *Queue
	ctx    context.Context
	prefix func(mail.MessageID) []byte
	// fingerprint may be nil.
	fingerprint *intake.Fingerprint
	// cluster is the upload to the cluster, which cancel interrupts. It has ended if clusterErr is set.
	cluster    *intake.Upload
	cancel     context.CancelFunc
	clusterErr error
	// spool has a copy of the content, unless spoolErr is set.
	spool    *content.SpoolFile
	spoolErr error
	size     int64
}

// Begin starts a message, with the arguments of queue.Queue.Begin. It must end with Commit or Abort.
func (q *Queue) Begin(ctx context.Context, f *intake.Fingerprint, w intake.OutageWaiter, prefix func(mail.MessageID) []byte) *Upload {
	clusterCtx, cancel := context.WithCancel(ctx)
	u := &Upload{q: q, ctx: ctx, prefix: prefix, fingerprint: f, cancel: cancel, spool: q.spool.Create()}
	u.cluster, u.clusterErr = q.o.Cluster.Begin(clusterCtx, f, w, prefix)
	return u
}

// Write appends content.
func (u *Upload) Write(p []byte) (int, error) {
	u.size += int64(len(p))
	if u.spoolErr == nil {
		u.spoolErr = u.spool.Add(bytes.Clone(p))
	}
	u.tryCluster(func() error {
		_, err := u.cluster.Write(p)
		return err
	})
	if u.clusterErr != nil && u.spoolErr != nil {
		return 0, errors.Join(u.clusterErr, u.spoolErr)
	}
	return len(p), nil
}

// Content returns a reader for everything written so far.
func (u *Upload) Content() (io.Reader, error) {
	if u.spoolErr != nil && u.clusterErr == nil {
		return u.cluster.Content()
	}
	return u.spool.Reader(), u.spoolErr
}

// Commit accepts the message and returns its ID. On success a quorum or this node has it on stable storage.
func (u *Upload) Commit(s intake.Submission) (id mail.MessageID, err error) {
	defer u.Abort()
	u.tryCluster(func() error {
		id, err = u.cluster.Commit(s)
		return err
	})
	if !isOutage(u.clusterErr) || u.spoolErr != nil || u.ctx.Err() != nil {
		return id, u.clusterErr
	}
	id, err = u.store(s)
	if err != nil {
		return "", fmt.Errorf("%w; %w", u.clusterErr, err)
	}
	u.q.o.Log.WarnContext(u.ctx, "stored in the fallback queue", "id", id, "reason", u.clusterErr)
	return id, nil
}

// Abort ends the upload.
func (u *Upload) Abort() {
	if u.cluster != nil {
		u.cluster.Abort()
	}
	u.cancel()
	_ = u.spool.Close() // the content is no longer needed
}

// tryCluster runs a step of the upload to the cluster, unless an earlier one has failed. A stalled shard is not
// tried if the message can fall back, because the shard would deliver a duplicate when it recovers.
func (u *Upload) tryCluster(step func() error) {
	if u.clusterErr != nil {
		return
	}
	hasCopy := u.spoolErr == nil
	if shard := u.cluster.Shard(); hasCopy && u.q.o.Cluster.StaysStalled(u.ctx, shard) && u.q.checkCapacity(u.size) == nil {
		u.clusterErr = fmt.Errorf("%w: shard %d has stalled", intake.ErrUnavailable, shard)
		return
	}
	size := u.size
	timer := time.AfterFunc(clusterTimeout, func() {
		if hasCopy && u.q.checkCapacity(size) == nil {
			u.q.o.Cluster.RecordSubmitTimeout()
			u.cancel()
		}
	})
	defer timer.Stop()
	u.clusterErr = step()
	if errors.Is(u.clusterErr, intake.ErrCommitUnknown) { // submit_wait may be shorter than clusterTimeout
		u.q.o.Cluster.RecordSubmitTimeout()
	}
}

// isOutage reports whether err means that the cluster cannot commit, or was too slow.
func isOutage(err error) bool {
	causes := []error{intake.ErrUnavailable, intake.ErrDiskFull, intake.ErrCommitUnknown, context.Canceled}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// store adds the message to the fallback queue under a new ID.
func (u *Upload) store(s intake.Submission) (mail.MessageID, error) {
	q := u.q
	if err := q.reserve(u.size); err != nil {
		return "", err
	}
	f := newFile(q.o.FS, q.o.FS.PathJoin(q.dir, rand.Text()+unfinishedSuffix))
	if err := u.writeFile(f, s); err != nil {
		q.unreserve(u.size)
		if errors.Is(err, syscall.ENOSPC) {
			err = errutil.Mark(err, intake.ErrDiskFull)
		}
		return "", fmt.Errorf("cannot write to the fallback queue: %w", errors.Join(err, removeDurably(f.fs, f.path)))
	}
	q.add(f, u.size)
	return f.accepted.ID, nil
}

// writeFile durably writes the message and its journal report to a new file.
func (u *Upload) writeFile(f *File, s intake.Submission) error {
	key, err := u.q.o.Keys.Active()
	if err != nil {
		return err
	}
	out, err := u.q.createFile(f.path)
	if err != nil {
		return err
	}
	s.Rules = append(slices.Clip(s.Rules), event.FallbackQueueMarker)
	store := func(g event.Group) error { return f.write(out, u.q.newRecord(key, g)) }
	err = u.q.o.Cluster.SubmitTo(u.ctx, store, u.fingerprint, u.prefix, u.spool.Reader(), s)
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	return f.rename(localSuffix)
}

// newRecord returns the record for a group, whose content is encrypted unless key is nil. Until an upgrade is finished,
// the node may return to an older binary, which cannot read a file that has newer fields.
func (q *Queue) newRecord(key *encryption.Key, g event.Group) record {
	g = event.Downgrade(q.o.FormatVersion(), g)
	g.At = q.o.Cluster.Now().UTC().Truncate(time.Millisecond)
	if key != nil {
		g = q.crypter.Encrypt(key, g, false)
	}
	return record{kind: groupRecord, group: g}
}
