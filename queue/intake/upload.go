package intake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"quorumta/internal/errutil"
	"quorumta/internal/timeutil"
	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/content"
	"quorumta/queue/event"
)

const (
	// maxPartsInFlight is the number of parts in flight per upload. With the part being filled, that limits its memory
	// to 1 MiB.
	maxPartsInFlight = 3
	// largeContentBytes is the size at which content gets a full part buffer, to avoid repeated copying.
	largeContentBytes = 64 << 10
	// moveTimeout is how long an upload looks for a shard, excluding time spent on unresponsive ones. A leader
	// that has just stepped down rejects immediately, so after fastRetries tries the upload pauses for
	// retryPause between them.
	moveTimeout = 1500 * time.Millisecond
	fastRetries = 2
	retryPause  = 20 * time.Millisecond
)

// errTryOtherShard means that this shard certainly has not accepted the message, so another may.
var errTryOtherShard = errors.New("the chosen shard did not accept the message")

// errFinished: the upload was committed or aborted.
var errFinished = errors.New("internal error: cannot write or commit the message: its submission has already finished")

// Upload is a message that is being received. It is not safe for concurrent use.
type Upload struct {
	intake    *Intake
	ctx       context.Context
	cancel    context.CancelFunc
	startedAt time.Time
	prefix    func(mail.MessageID) []byte

	placement    *placement
	avoid        map[uint16]bool // shards that did not take it
	unresponsive map[uint16]bool // those of them that were unresponsive
	// spool holds the first spooled bytes of the content, for a retry on another shard. It is nil if spooling
	// failed.
	spool        *content.SpoolFile
	spooledBytes int64
	err          error // what Write failed with, or errFinished

	fingerprint *Fingerprint
	waiter      OutageWaiter // may be nil
	// waited is the time spent in nextShard.
	waited time.Duration
	// completedAt is when Commit began to look for a shard, or zero. outageWait is how long the client has waited since.
	completedAt time.Time
	outageWait  time.Duration
	// originalID is the original ID if the message is a resubmission.
	originalID mail.MessageID
}

// placement is an upload's state on one shard.
type placement struct {
	shard       uint16
	id          mail.MessageID
	submitter   event.Submitter
	prefixBytes int64 // length of the prefix
	digest      *content.Hash
	size        int64     // with the prefix
	pendingPart []byte    // content that was not proposed yet
	partCount   uint32    // how many were proposed
	renewedAt   time.Time // when a part or Renewed was last proposed
	discarded   bool
	unplaced    bool // there is no shard, and the content is only spooled

	// These fields track the parts in flight.
	ctx       context.Context // ends with the placement
	cancel    context.CancelFunc
	slots     chan struct{} // has one element for each part under way
	running   sync.WaitGroup
	mu        sync.Mutex
	commitErr error    // why a part was not committed
	committed [][]byte // buffers of committed parts that the spool still uses
}

// Begin starts a message. prefix builds the header fields stored before the content, given the message's ID.
// It is called again if the message moves to another shard.
// Unless f is nil, the message is deduplicated, and the caller writes the content to f before Commit. If a
// transaction produces several messages, only one may use the fingerprint. Unless w is nil, the upload outlasts
// an outage for as long as w waits.
func (in *Intake) Begin(ctx context.Context, f *Fingerprint, w OutageWaiter, prefix func(mail.MessageID) []byte) (*Upload, error) {
	shard, err := in.Ready(ctx)
	unplaced := waiterFor(ctx, w, err) != nil
	if err != nil && !unplaced {
		return nil, err
	}
	if f != nil && in.o.ActiveKey != nil {
		f.blindingKey, err = in.o.ActiveKey()
		if err != nil {
			return nil, err
		}
	}
	if owner, _ := in.ownerShard(f); owner != 0 {
		shard = owner
	}
	u := &Upload{
		intake: in, prefix: prefix, avoid: map[uint16]bool{}, unresponsive: map[uint16]bool{},
		startedAt: time.Now(), spool: in.spool.Create(), fingerprint: f, waiter: w,
	}
	u.ctx, u.cancel = context.WithCancel(ctx)
	if unplaced {
		u.continueWithoutShard()
		return u, nil
	}
	if err := u.startOnShard(shard); err != nil {
		u.end(err)
		return nil, err
	}
	return u, nil
}

// startOnShard starts a new placement, with a new ID, on the shard.
func (u *Upload) startOnShard(shard uint16) error {
	p := &placement{
		shard:     shard,
		id:        u.intake.o.NewID(shard),
		submitter: u.intake.o.NewSubmitter(),
		digest:    u.intake.o.Digests.NewHash(event.BLAKE3),
		renewedAt: time.Now(),
		slots:     make(chan struct{}, maxPartsInFlight),
	}
	p.ctx, p.cancel = context.WithCancel(u.ctx)
	u.placement = p
	prefix := u.prefix(p.id)
	p.prefixBytes = int64(len(prefix))
	return u.appendToParts(prefix)
}

// Write appends content. Small messages stay in memory until Commit. Larger ones are proposed part by part,
// and Write blocks while too many are in flight. The errors are those of Commit.
func (u *Upload) Write(content []byte) (int, error) {
	if u.err != nil {
		return 0, u.err
	}
	if u.placement.unplaced {
		u.err = u.writeUnplaced(content)
	} else {
		u.err = u.writePlaced(content)
	}
	if u.err != nil {
		return 0, u.err
	}
	return len(content), nil
}

// writePlaced appends content to the placement, and moves the message if its shard rejects a part.
func (u *Upload) writePlaced(content []byte) error {
	before := u.writtenBytes()
	err := u.appendToParts(content)
	if !errors.Is(err, errTryOtherShard) {
		return err
	}
	u.spoolTail(u.placement.pendingPart) // spool this before the content that was not fed
	u.appendToSpool(bytes.Clone(content[u.writtenBytes()-before:]))
	return u.moveToOtherShard(err)
}

// Shard returns the shard that the message is currently destined for.
func (u *Upload) Shard() uint16 { return u.placement.shard }

// writtenBytes returns the number of content bytes in the placement, excluding the prefix.
func (u *Upload) writtenBytes() int64 { return u.placement.size - u.placement.prefixBytes }

// spoolTail spools the content that is not spooled yet, from part, the last part. It reports whether the spool
// references part, which must then not be modified.
func (u *Upload) spoolTail(part []byte) (retained bool) {
	more := u.writtenBytes() - u.spooledBytes
	if more <= 0 {
		return false
	}
	u.appendToSpool(part[int64(len(part))-more:])
	return u.spool != nil && !u.spool.IsOnDisk()
}

// appendToSpool appends content to the spool, and gives up spooling on error.
func (u *Upload) appendToSpool(content []byte) {
	u.spooledBytes += int64(len(content))
	if u.spool == nil || len(content) == 0 {
		return
	}
	if err := u.spool.Add(content); err != nil {
		u.intake.o.Log.Warn("cannot spool a large message, so it cannot be retried on another shard if its shard fails; check the spool directory",
			"dir", u.intake.o.SpoolDir, "error", err)
		u.spool.Close()
		u.spool = nil
	}
}

// appendToParts appends content to the placement and proposes each full part. It returns errTryOtherShard if the shard
// rejects one.
func (u *Upload) appendToParts(content []byte) error {
	p := u.placement
	p.digest.Write(content)
	for len(content) > 0 {
		if len(p.pendingPart) == event.MaxPartBytes {
			if err := u.proposePart(); err != nil {
				return err
			}
		}
		n := min(len(content), event.MaxPartBytes-len(p.pendingPart))
		// Large content gets a full part buffer, to avoid repeated copying.
		if needed := len(p.pendingPart) + n; needed > cap(p.pendingPart) && (p.partCount > 0 || needed > largeContentBytes) {
			p.pendingPart = append(u.intake.buffers.get(), p.pendingPart...)
		}
		p.pendingPart = append(p.pendingPart, content[:n]...)
		p.size += int64(n)
		content = content[n:]
	}
	// Renew the upload well before it times out.
	if p.partCount > 0 && time.Since(p.renewedAt) > u.intake.o.UploadTimeout/4 {
		u.renew()
	}
	return nil
}

// proposePart proposes the current part, after waiting for capacity.
func (u *Upload) proposePart() error {
	defer tracing.RecordWait(u.ctx, "queue.write", time.Now())
	p := u.placement
	select {
	case p.slots <- struct{}{}:
	case <-u.ctx.Done():
		return u.ctx.Err()
	}
	release, err := u.intake.partLimiter.acquire(u.ctx, p.shard, len(p.pendingPart))
	if err != nil {
		return err
	}
	if err := p.failure(); err != nil {
		release()
		return err
	}
	retained := u.spoolTail(p.pendingPart)
	part := &event.BodyPart{Submitter: p.submitter, N: p.partCount, Content: p.pendingPart}
	p.partCount++
	p.renewedAt = time.Now()
	p.pendingPart = nil
	p.running.Go(func() {
		v := u.intake.o.Shards.Propose(p.ctx, p.shard, event.Group{ID: p.id, Events: []event.Event{part}})
		if reusable := p.finishPart(part.Content, v, retained); reusable {
			u.intake.buffers.put([][]byte{part.Content})
		}
		release()
		<-p.slots
	})
	return nil
}

// renew keeps the parts of a slow upload from being swept.
func (u *Upload) renew() {
	p := u.placement
	p.renewedAt = time.Now()
	p.running.Go(func() {
		renewed := &event.Renewed{Submitter: p.submitter}
		u.intake.o.Shards.Propose(p.ctx, p.shard, event.Group{ID: p.id, Events: []event.Event{renewed}})
	})
}

// finishPart records a part's verdict and reports whether its buffer can be reused. After an error it cannot,
// because the log may still read it.
func (p *placement) finishPart(part []byte, v batch.Verdict, retained bool) (reusable bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if v.Err == nil && v.Result.OK() {
		if retained {
			p.committed = append(p.committed, part)
		}
		return !retained
	}
	p.commitErr = fmt.Errorf("%w: part of the content was not committed: %w", errTryOtherShard, v.Error())
	return false
}

// failure returns the error of a part that was not committed, or nil.
func (p *placement) failure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.commitErr
}

// commitParts proposes the last part and waits until all parts are committed.
func (u *Upload) commitParts() error {
	p := u.placement
	if p.partCount > 0 && len(p.pendingPart) > 0 {
		if err := u.proposePart(); err != nil {
			return err
		}
	}
	p.running.Wait()
	return p.failure()
}

// moveToOtherShard restarts the message on another shard. This is safe because parts alone do not create a message
// (PROTOCOL 11). If no shard is left and the client may wait, an incomplete message continues without one.
func (u *Upload) moveToOtherShard(cause error) error {
	u.spoolTail(u.placement.pendingPart)
	start := time.Now().Add(-u.waited)
	backoff := timeutil.Backoff{Min: 10 * time.Millisecond, Max: 100 * time.Millisecond}
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		u.avoid[u.placement.shard] = true
		u.discard()
		if u.spool == nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, cause)
		}
		shard, err := u.nextShard()
		if err == nil {
			u.intake.meters.moved.Add(u.ctx, 1)
			err = u.replay(shard)
		}
		if err == nil {
			return nil
		}
		overdue := time.Since(start)-u.waited > u.shardSearchTimeout()
		var waiter OutageWaiter
		if overdue || errors.Is(err, ErrUnavailable) {
			waiter = waiterFor(u.ctx, u.waiter, err)
		}
		switch {
		case u.ctx.Err() != nil:
			return u.ctx.Err()
		case waiter != nil && u.completedAt.IsZero():
			u.discard()
			u.continueWithoutShard()
			return nil
		case waiter != nil:
			if !u.awaitShard(waiter) {
				return asUnavailable(err)
			}
		case overdue || !timeutil.Sleep(u.ctx, wait):
			return asUnavailable(err)
		}
	}
}

// asUnavailable turns an errTryOtherShard into ErrUnavailable, and returns other errors unchanged.
func asUnavailable(err error) error {
	if errors.Is(err, errTryOtherShard) {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

// replay feeds all that was written to another shard.
func (u *Upload) replay(shard uint16) error {
	if err := u.startOnShard(shard); err != nil {
		return err
	}
	_, err := io.Copy(spoolWriter{u}, u.spool.Reader())
	return err
}

// spoolWriter is an upload as the target of a copy from its spool.
type spoolWriter struct{ u *Upload }

// Write implements io.Writer.
func (f spoolWriter) Write(b []byte) (int, error) {
	if err := f.u.appendToParts(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Commit accepts the message and returns its ID. On success a quorum has it on stable storage. A resubmission
// is discarded and gets the original ID. After ErrUnavailable, ErrDiskFull, ErrJournal and ErrPolicyActions
// nothing is queued; after ErrCommitUnknown the message may be. The upload ends in every case.
func (u *Upload) Commit(s Submission) (mail.MessageID, error) {
	err := u.err
	if err == nil {
		err = u.commitTraced(s)
	}
	u.end(err)
	if err != nil {
		return "", err
	}
	if u.originalID != "" {
		return u.originalID, nil
	}
	u.intake.meters.accepted.Add(u.ctx, 1)
	return u.placement.id, nil
}

// commit proposes the message, moving it between shards until one accepts it or time runs out.
func (u *Upload) commit(s Submission) error {
	s, err := normalize(s)
	if err != nil {
		return err
	}
	if known, err := u.discardIfInFormerOwner(s.Application.KeyRetention); known || err != nil {
		return err
	}
	started := time.Now()
	u.completedAt = started
	search := shardSearch{startedAt: started, submitTimeout: u.intake.o.SubmitTimeout}
	for attempt := 1; ; attempt++ {
		startedAt := time.Now()
		err := u.commitParts()
		if err == nil {
			err = u.propose(s)
		}
		if errors.Is(err, errDuplicate) {
			err = u.resolveDuplicate(u.fingerprint.Key())
		}
		if err == nil {
			now := time.Now()
			u.intake.latency.observe(now, now.Sub(started)-u.outageWait)
		}
		if !errors.Is(err, errTryOtherShard) {
			return err
		}
		elapsed := time.Since(startedAt)
		u.unresponsive[u.placement.shard] = elapsed >= slowRejection
		search.unresponsiveTime += u.waited
		u.waited = 0
		if !search.continueAfter(err, elapsed) {
			if w := waiterFor(u.ctx, u.waiter, err); w == nil || !u.awaitShard(w) {
				return u.finalError(err)
			}
		}
		if attempt > fastRetries && !timeutil.Sleep(u.ctx, retryPause) {
			return u.ctx.Err()
		}
		if err := u.moveToOtherShard(err); err != nil {
			return err
		}
	}
}

// finalError returns the error for a message that no shard accepted.
func (u *Upload) finalError(err error) error {
	if errors.Is(err, errAbandoned) {
		return errutil.Mark(errors.New("the submission was aborted because its commit could not be confirmed"), ErrCommitUnknown)
	}
	if _, now := u.intake.o.ChooseShard(nil); now != nil {
		return now
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// Abort cancels the upload.
func (u *Upload) Abort() { u.end(context.Canceled) }

// end finishes the upload and releases its resources. Later calls do nothing.
func (u *Upload) end(err error) {
	if errors.Is(u.err, errFinished) {
		return
	}
	u.err = errFinished
	if err != nil {
		u.discard()
	}
	u.cancel()
	if u.spool != nil {
		u.spool.Close()
		u.spool = nil
	}
	u.intake.buffers.put(u.placement.committed)
	u.placement.committed = nil
	u.intake.meters.observeSubmission(u.ctx, time.Since(u.startedAt), err)
}

// discard abandons the placement and has its parts deleted now, since they would fill the disk until the next
// sweep.
func (u *Upload) discard() {
	p := u.placement
	p.cancel()
	p.running.Wait()
	if p.partCount == 0 || p.discarded {
		return
	}
	p.discarded = true
	parent := context.WithoutCancel(u.ctx)
	u.intake.o.Spawn(func(cleanupCtx context.Context) {
		ctx, cancel := context.WithTimeout(parent, abandonTimeout)
		defer cancel()
		abandoned := event.Group{ID: p.id, Events: []event.Event{&event.Abandoned{Submitter: p.submitter}}}
		// It may share an entry with a part, and fail with it.
		backoff := timeutil.Backoff{Min: 20 * time.Millisecond, Max: timeutil.NoLimit}
		for wait := backoff.Min; !u.intake.o.Shards.Propose(ctx, p.shard, abandoned).IsDefinite(); wait = backoff.Next(wait) {
			if ctx.Err() != nil || !timeutil.Sleep(cleanupCtx, wait) {
				return
			}
		}
	})
}
