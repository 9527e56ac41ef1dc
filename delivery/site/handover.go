package site

import (
	"time"

	"quorumta/policy/providers"
)

// A host's connection limit may count all nodes together. A node that has met it tries for more only once a minute, so
// a node that has no more mail tells the others.

// tooManyConnectionsTTL is how long after a refused connection other nodes may be waiting for one.
const tooManyConnectionsTTL = 2 * reducedLimitTTL

// othersMayBeWaiting reports whether other nodes may be waiting for this node's connections.
func (s *Site) othersMayBeWaiting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.othersMayBeWaitingLocked()
}

func (s *Site) othersMayBeWaitingLocked() bool {
	return !s.tooManyConnectionsAt.IsZero() && s.set.o.Now().Sub(s.tooManyConnectionsAt) < tooManyConnectionsTTL
}

// HandOverConnections reports whether this node has just closed the last of the connections that other nodes may be
// waiting for. It returns true at most once after each refusal.
func (s *Site) HandOverConnections() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open > 0 || !s.othersMayBeWaitingLocked() || s.set.o.Now().Sub(s.history.Delivered) > s.set.o.InitialBackoff {
		return false
	}
	s.tooManyConnectionsAt = time.Time{}
	return true
}

// TakeOverConnections lets this node try for the connections that another node has handed over. It ends a backoff only
// if the host has reported too many connections.
func (s *Site) TakeOverConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	lockedOut := s.failures > 0 && s.Classify(s.lastFailure.Kind, s.lastFailure.Reply).Action == providers.FewerConnections
	if lockedOut {
		s.backoffUntil = time.Time{}
	}
	if lockedOut || s.othersMayBeWaitingLocked() {
		s.rejectedAtConns = 0
	}
}
