package queue

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/call"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

const (
	callFirst = "queue.first"
	// leaderless is for how long messages wait for a leader of the shard that may know them,
	// and for a second zone where they need one. Then they are taken elsewhere: a second copy does less harm than mail that nobody takes.
	leaderless = 10 * time.Second
)

// Fingerprint tells what a client submits again from what is new.
type Fingerprint = intake.Fingerprint

// NewFingerprint begins that of a message of a login or client, to the recipients that were
// taken. It is nil without a Message-ID. What the client sends is written to it.
func NewFingerprint(who string, e *mail.Envelope, messageID string) *Fingerprint {
	return intake.NewFingerprint(who, e, messageID)
}

// NamedFingerprint is that of a message for which its client has a key of its own.
func NamedFingerprint(who, key string) *Fingerprint { return intake.NamedFingerprint(who, key) }

// BeginOnce is Begin for a message that may be submitted again, to any node: if it was here
// within the last two hours, Commit returns its first id. A transaction that makes several
// messages has one of them begin so, and the others by Begin.
func (q *Queue) BeginOnce(ctx context.Context, f *Fingerprint, prefix func(mail.MessageID) []byte) (*Upload, error) {
	return q.intake.BeginOnce(ctx, f, prefix)
}

// Find is the message that was handed in under a client's own key; "" if there is none.
func (q *Queue) Find(ctx context.Context, f *Fingerprint) (mail.MessageID, error) {
	return q.homes.Earlier(ctx, f, 0)
}

// homes finds the shards that know what comes again. It implements intake.Homes.
type homes struct {
	q *Queue

	mu sync.Mutex
	// without are shards that have no leader in reach, or no second zone.
	without map[uint16]outage
}

// outage is for how long a shard was found without that.
type outage struct{ since, last time.Time }

// Home implements intake.Homes.
func (h *homes) Home(f *Fingerprint) (shard uint16, ready bool) {
	for _, id := range f.Homes(h.q.members.Shards()) {
		err := h.q.members.Accepting(id)
		switch {
		case err == nil:
			h.found(id)
			return id, true
		case errors.Is(err, cluster.ErrRetires), errors.Is(err, cluster.ErrNoSuchShard): // it gives way for good
		case errors.Is(err, cluster.ErrNotLeader) && (f.Named() || h.waits(id)): // or it is in one zone
			return id, false
		case f.Named():
			return 0, false // its disks are full for now: nobody would look for the message elsewhere
		}
	}
	return 0, false
}

// Earlier implements intake.Homes. Shards are numbered in the order in which they came, and each is
// the home of what was submitted while it was the first of those that there were. One that takes
// no mail any more is not the home, but knows what it has.
func (h *homes) Earlier(ctx context.Context, f *Fingerprint, home uint16) (mail.MessageID, error) {
	newest := uint16(math.MaxUint16)
	for _, id := range f.Homes(h.q.members.Shards()) {
		if id >= newest {
			continue // it has never been the first
		}
		newest = id
		if id == home {
			continue
		}
		if first, err := h.First(ctx, id, f.Key()); err != nil || first != "" {
			return first, err
		}
	}
	return "", nil
}

func (h *homes) found(shard uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.without, shard)
}

// waits reports whether a shard that takes nothing now is worth waiting for. Where none takes mail the
// time does not count: they get theirs at about the same time, and one may be the first.
func (h *homes) waits(shard uint16) bool {
	others := h.q.Ready() == nil
	h.mu.Lock()
	defer h.mu.Unlock()
	if !others {
		delete(h.without, shard)
		return true
	}
	now := time.Now()
	o, known := h.without[shard]
	if !known || now.Sub(o.last) > leaderless { // what was before is another outage
		o.since = now
	}
	before := o.last.Sub(o.since) <= leaderless
	o.last = now
	if h.without == nil {
		h.without = map[uint16]outage{}
	}
	h.without[shard] = o
	waits := now.Sub(o.since) <= leaderless
	if before && !waits {
		h.q.o.Log.Warn("deduplication is suspended for a shard that has no leader or no second zone; resubmitted messages may be delivered twice", "shard", shard)
	}
	return waits
}

// firstQuestion asks for the message that has a key.
type firstQuestion struct {
	Shard uint16 `json:"shard"`
	Key   []byte `json:"key"`
}

// First implements intake.Homes.
func (h *homes) First(ctx context.Context, shard uint16, key event.Key) (mail.MessageID, error) {
	ask := firstQuestion{shard, key[:]}
	leader := h.q.members.Leader(shard)
	if h.q.shards.office(shard) != nil || leader == "" || leader == h.q.self.Node {
		return h.serve(ctx, ask)
	}
	ctx, cancel := context.WithTimeout(ctx, tryTime)
	defer cancel()
	return call.Do[firstQuestion, mail.MessageID](ctx, h.q.members.Call, leader, callFirst, ask)
}

// serve answers while this node leads the shard: others may not have folded all.
func (h *homes) serve(_ context.Context, ask firstQuestion) (first mail.MessageID, err error) {
	if h.q.shards.office(ask.Shard) == nil || len(ask.Key) != len(event.Key{}) {
		return "", batch.ErrNoOffice
	}
	err = h.q.shards.View(ask.Shard, func(r state.Reader) { first = state.First(r, event.Key(ask.Key)) })
	return first, err
}
