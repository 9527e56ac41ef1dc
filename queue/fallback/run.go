package fallback

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

const (
	// maxCrashes is how many processes in a row may end while they first try a message. It then waits for the cluster,
	// which can isolate it. One crash proves nothing during a power cut.
	maxCrashes = 2
	// maxOutcomeBytes limits the outcomes of a message, which must fit in one Raft log entry. No attempt starts beyond
	// half of it, which leaves room for those in progress.
	maxOutcomeBytes = 320 << 10
)

// errTooManyOutcomes means that the rest of a message's recipients must wait for the cluster.
var errTooManyOutcomes = errors.New("the message has too many outcomes for the fallback queue")

// DeliveryRun is one pass of delivery over the due recipients of a message. Its methods are safe for concurrent use, and
// record nothing once Options.Deliver has returned.
type DeliveryRun struct {
	// Replica reads the message and its content.
	Replica    *leader.Leader
	Message    *state.Message
	Recipients []uint32

	q   *Queue
	ctx context.Context
	key *encryption.Key

	mu sync.Mutex // orders the accesses to the file, and guards the fields below
	// stored is nil once the run has ended.
	stored *message
	// sending holds the claimed recipients whose attempts are in progress.
	sending map[uint32]bool
}

// Claim durably records that the final dot is about to be sent to recipients. It fails once the run is canceled.
func (r *DeliveryRun) Claim(recipients []uint32) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil || r.stored == nil || !r.stored.isDeliverable() {
		return leader.ErrStale
	}
	if err := r.appendLocked(&event.Claimed{Recipients: recipients}); err != nil {
		return err
	}
	for _, n := range recipients {
		r.sending[n] = true
	}
	return nil
}

// Record durably stores Expanded or Delivered events, and their success DSN unless that is nil.
func (r *DeliveryRun) Record(events []event.Event, dsn *event.Accepted) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.stored == nil:
		return leader.ErrStale
	case r.stored.outcomeBytes+encodedSize(events) > maxOutcomeBytes:
		return errTooManyOutcomes
	case dsn != nil:
		events = append(slices.Clip(events), r.completeDSN(*dsn))
	}
	return r.appendLocked(events...)
}

// Finish ends the attempt for recipients. Those in unsent certainly do not have the message, and those in rejected
// are not tried again. Any other claimed recipient is in doubt, unless its delivery has been recorded. The message's next
// run waits for at least pause.
func (r *DeliveryRun) Finish(recipients, unsent, rejected []uint32, pause time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stored == nil {
		return
	}
	if slices.ContainsFunc(unsent, func(n uint32) bool { return r.sending[n] }) {
		_ = r.appendLocked(&event.Returned{Recipients: unsent}) // otherwise they stay in doubt
	}
	if pause > 0 {
		r.stored.pausedUntil = time.Now().Add(pause)
	}
	for _, n := range rejected {
		r.stored.rejected[n] = true
	}
	for _, n := range recipients {
		delete(r.sending, n)
	}
}

// IsSending reports whether a claimed attempt is in progress.
func (r *DeliveryRun) IsSending() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.sending) > 0
}

// completeDSN gives a DSN the fields that the queue sets.
func (r *DeliveryRun) completeDSN(dsn event.Accepted) *event.Accepted {
	cause := &r.Message.Accepted
	var random [5]byte
	_, _ = rand.Read(random[:]) // never fails
	dsn.ID = mail.NewMessageID(r.q.o.Cluster.Now(), cause.ID.Shard(), random)
	dsn.Submitter = cause.Submitter
	dsn.Size = int64(len(dsn.Content))
	dsn.Digest = event.Digest{Sum: sha256.Sum256(dsn.Content)}
	dsn.Rules = []string{event.FallbackQueueMarker}
	return &dsn
}

// appendLocked durably appends events to the file.
func (r *DeliveryRun) appendLocked(events ...event.Event) error {
	return r.q.appendRecord(r.stored, r.q.newRecord(r.key, event.Group{ID: r.Message.Accepted.ID, Events: events}))
}

// end gives the message back to its goroutine.
func (r *DeliveryRun) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stored = nil
}

// runView is the state of a shard that holds only the message of a run. It reads the content from the file.
type runView struct {
	state.Reader
	run *DeliveryRun
}

// Get implements state.Reader. An attempt that outlives the run finds the message completed, so that it does not report
// the content as corrupt.
func (v runView) Get(key []byte) ([]byte, bool) {
	if key[0] != keys.Content && key[0] != keys.Status {
		return v.Reader.Get(key)
	}
	r := v.run
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stored == nil {
		return nil, false
	}
	if key[0] == keys.Status {
		return v.Reader.Get(key)
	}
	// A content key ends with the part number.
	part, err := r.stored.Part(r.Message.Accepted.ID, binary.BigEndian.Uint32(key[len(key)-4:]))
	return part, err == nil // the replica reports missing content
}

// Close implements leader.View.
func (runView) Close() {}

// isDeliverable reports whether this node may still send the message itself.
func (m *message) isDeliverable() bool {
	return strings.HasSuffix(m.path, localSuffix) && !m.incomplete && !m.unwritable && m.outcomeBytes < maxOutcomeBytes/2
}

// dueRecipients returns the results of replay, and the recipients that this node may still try.
func (m *message) dueRecipients() (*state.Message, *state.MemoryRows, []uint32) {
	if !m.isDeliverable() || m.accepted.Due.After(m.acceptedAt) {
		return nil, nil, nil
	}
	replayed, rows := m.replay()
	return replayed, rows, slices.DeleteFunc(pendingRecipients(replayed), func(n uint32) bool { return m.claimed[n] || m.rejected[n] })
}

// appendRecord durably appends to a message's file. A failure ends local delivery, since the file's content is unknown.
func (q *Queue) appendRecord(m *message, r record) error {
	err := m.appendDurably(r)
	if err != nil {
		m.unwritable = true
		q.o.Log.Error("cannot write to the fallback queue; the message waits for the cluster", "id", m.accepted.ID, "error", err)
	}
	return err
}

// deliver tries the due recipients of a message once, after expanding its aliases. This process's first try is enclosed
// in a start and a finish record, which lets later processes count crashes. After maxCrashes the message waits for the
// cluster.
func (q *Queue) deliver(ctx context.Context, m *message) {
	r := q.newDeliveryRun(ctx, m)
	if r == nil || m.crashes >= maxCrashes {
		return
	}
	if !m.tried && q.appendRecord(m, record{kind: startRecord}) != nil {
		return
	}
	for ; r != nil; r = q.newDeliveryRun(ctx, m) {
		expanded := q.o.Deliver(ctx, r)
		r.end()
		if !expanded {
			break
		}
	}
	if !m.tried {
		m.tried = q.appendRecord(m, record{kind: finishRecord}) == nil
	}
}

// newDeliveryRun returns a run for the recipients that may be tried now, or nil if there are none.
func (q *Queue) newDeliveryRun(ctx context.Context, stored *message) *DeliveryRun {
	m, rows, due := stored.dueRecipients()
	if ctx.Err() != nil || len(due) == 0 {
		return nil
	}
	key, err := content.DecryptPrivateFields(q.o.Keys.Ring(), &m.Accepted)
	if err != nil {
		q.o.Log.Error("cannot deliver a message from the fallback queue", "id", m.Accepted.ID, "error", err)
		return nil
	}
	r := &DeliveryRun{Message: m, Recipients: due, q: q, ctx: ctx, key: key, stored: stored, sending: map[uint32]bool{}}
	r.Replica = q.o.Cluster.ReadOnlyLeaderWithView(m.Accepted.ID.Shard(), runView{rows, r})
	return r
}
