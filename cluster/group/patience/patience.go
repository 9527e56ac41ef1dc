// Package patience agrees between a shard's leader and its followers for how long these
// wait for it when it is silent (PROTOCOL 50). Where the others are far away, or the way
// to them is crowded, an answer takes long, and a leader needs followers that do not elect
// another meanwhile.
//
// The leader decides by how long a majority takes to answer (Pace), and asks every
// follower (Leader). A follower notes durably what it has promised (Promise). The leader
// counts on it from then on, and on what every follower keeps unasked before. It lets go
// of its own claim before it asks for less.
package patience

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// What a leader asks, in 25 bytes; the answer is empty:
//
//	'P'  term, number of the request within it, patience in nanoseconds, 8 bytes each,
//	     big endian
const (
	ask    = 'P'
	length = 25
)

// key is where a replica's stable store has its promise, in nanoseconds.
const key = "Patience"

// ErrLate: a newer request was heard of, or another term.
var ErrLate = errors.New("the request to change the heartbeat timeout is outdated")

// request is what a leader asks.
type request struct {
	term, number uint64
	length       time.Duration
}

// Concerns reports whether a request is one of this package's.
func Concerns(b []byte) bool { return len(b) == length && b[0] == ask }

func (r request) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{ask}, r.term)
	b = binary.BigEndian.AppendUint64(b, r.number)
	return binary.BigEndian.AppendUint64(b, uint64(r.length))
}

func decode(b []byte) request {
	return request{binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint64(b[9:]), time.Duration(binary.BigEndian.Uint64(b[17:]))}
}

// Store keeps small values durably, as raft.StableStore does.
type Store interface {
	SetUint64(key []byte, value uint64) error
	GetUint64(key []byte) (uint64, error)
}

// Promise is a replica's patience with the leader that it follows. It outlives the
// openings of the replica. Its methods are safe for concurrent use.
type Promise struct {
	store Store
	least time.Duration
	kept  atomic.Int64 // time.Duration

	// turn is held by who answers a request, and guards the rest. It is no mutex: its
	// holder writes to the disk, which may hang.
	turn         chan struct{}
	term, number uint64 // of the newest request
}

// Open reads what the replica has promised. least is what it keeps unasked.
func Open(store Store, least time.Duration) (*Promise, error) {
	p := &Promise{store: store, least: least, turn: make(chan struct{}, 1)}
	kept, err := store.GetUint64([]byte(key))
	if err != nil && err.Error() != "not found" { // as Raft tells it
		return nil, fmt.Errorf("read the stored heartbeat timeout: %w", err)
	}
	p.kept.Store(max(int64(kept), int64(least)))
	return p, nil
}

// Kept is how patient the replica is.
func (p *Promise) Kept() time.Duration { return time.Duration(p.kept.Load()) }

// Voter is a replica that promises.
type Voter interface {
	// Term is its newest term, or the error why it cannot promise anything.
	Term() (uint64, error)
	// Wait has it wait for a silent leader for as long as Kept says.
	Wait()
}

// Handle answers the request of a leader, for which Concerns holds. When it returns
// without an error the replica is as patient as was asked, at least, and will be after a
// restart.
func (p *Promise) Handle(ctx context.Context, v Voter, b []byte) error {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
		return p.keep(v, decode(b))
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *Promise) keep(v Voter, r request) error {
	term, err := v.Term()
	if err != nil {
		return err
	}
	if r.term != term || (r.term == p.term && r.number < p.number) {
		return ErrLate
	}
	kept := max(r.length, p.least)
	if kept != p.Kept() {
		if err := p.store.SetUint64([]byte(key), uint64(kept)); err != nil {
			return fmt.Errorf("note a promise: %w", err)
		}
		p.kept.Store(int64(kept))
	}
	p.term, p.number = r.term, r.number
	v.Wait()
	// Noting it takes long on a slow disk. A replica that was closed meanwhile is opened
	// with the time-outs of before.
	_, err = v.Term()
	return err
}
