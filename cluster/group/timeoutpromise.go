package group

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// A request is 25 bytes long, and the response is empty:
//
//	'P'  term, request number within the term, timeout in nanoseconds; 8 bytes each, big endian
const (
	timeoutRequestKind   = 'P'
	timeoutRequestLength = 25
)

// promisedTimeoutKey is the stable store key of the promised timeout, in nanoseconds.
const promisedTimeoutKey = "Patience"

// errStaleTimeoutRequest means that a request is from another term, or that a newer one has been received.
var errStaleTimeoutRequest = errors.New("ignored an outdated request to change the heartbeat timeout")

// timeoutRequest is a leader's request for a heartbeat timeout.
type timeoutRequest struct {
	term, number uint64
	timeout      time.Duration
}

// isTimeoutRequest reports whether b is a timeout request, which timeoutPromise.Handle can serve.
func isTimeoutRequest(b []byte) bool {
	return len(b) == timeoutRequestLength && b[0] == timeoutRequestKind
}

// encode returns the request in its wire format.
func (r timeoutRequest) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{timeoutRequestKind}, r.term)
	b = binary.BigEndian.AppendUint64(b, r.number)
	return binary.BigEndian.AppendUint64(b, uint64(r.timeout))
}

// decodeTimeoutRequest parses a request for which isTimeoutRequest is true.
func decodeTimeoutRequest(b []byte) timeoutRequest {
	return timeoutRequest{binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint64(b[9:]), time.Duration(binary.BigEndian.Uint64(b[17:]))}
}

// uint64Store stores small values durably, like raft.StableStore.
type uint64Store interface {
	SetUint64(key []byte, value uint64) error
	GetUint64(key []byte) (uint64, error)
}

// timeoutPromise is the time that a replica has promised to wait for an unresponsive leader. It survives reopening
// and restarts, and is safe for concurrent use.
type timeoutPromise struct {
	store   uint64Store
	minimum time.Duration
	current atomic.Int64 // time.Duration

	// lock is held while a request is handled, and guards the fields below. It is not a mutex because its
	// holder writes to the disk, which may stall.
	lock         chan struct{}
	term, number uint64 // of the newest request
}

// openTimeoutPromise loads a replica's promise from the store. minimum is the minimum timeout, which applies without any
// request.
func openTimeoutPromise(store uint64Store, minimum time.Duration) (*timeoutPromise, error) {
	p := &timeoutPromise{store: store, minimum: minimum, lock: make(chan struct{}, 1)}
	stored, err := store.GetUint64([]byte(promisedTimeoutKey))
	if err != nil && err.Error() != "not found" { // the error that Raft requires for a missing key
		return nil, fmt.Errorf("cannot read the stored heartbeat timeout: %w", err)
	}
	p.current.Store(max(int64(stored), int64(minimum)))
	return p, nil
}

// Timeout returns the promised timeout.
func (p *timeoutPromise) Timeout() time.Duration { return time.Duration(p.current.Load()) }

// timeoutVoter is the replica that makes the promise.
type timeoutVoter interface {
	// Term returns the replica's current term, or an error if it cannot make promises.
	Term() (uint64, error)
	// ApplyTimeout sets the replica's timeouts to the value of timeoutPromise.Timeout.
	ApplyTimeout()
}

// Handle serves a request for which isTimeoutRequest is true. If it returns nil, the replica waits at least the
// requested time for its leader, even after a restart.
func (p *timeoutPromise) Handle(ctx context.Context, v timeoutVoter, b []byte) error {
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
		return p.accept(v, decodeTimeoutRequest(b))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// accept validates a request, stores the new timeout and applies it to the replica.
func (p *timeoutPromise) accept(v timeoutVoter, r timeoutRequest) error {
	term, err := v.Term()
	if err != nil {
		return err
	}
	if r.term != term || (r.term == p.term && r.number < p.number) {
		return errStaleTimeoutRequest
	}
	stored := max(r.timeout, p.minimum)
	if stored != p.Timeout() {
		if err := p.store.SetUint64([]byte(promisedTimeoutKey), uint64(stored)); err != nil {
			return fmt.Errorf("cannot store the heartbeat timeout: %w", err)
		}
		p.current.Store(int64(stored))
	}
	p.term = r.term
	p.number = r.number
	v.ApplyTimeout()
	// The write can be slow. If the replica was closed meanwhile, it may have been reopened with the old
	// timeouts.
	_, err = v.Term()
	return err
}
