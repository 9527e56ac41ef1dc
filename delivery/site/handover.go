package site

import (
	"time"

	"quorumta/policy/providers"
)

// A host's connection limit may count all nodes together. A node that has met it tries for more only once a minute, so
// a node that has no more mail tells the others.

// crowdedFor is how long after a refused connection other nodes may be waiting for one.
const crowdedFor = 2 * reducedLimitTTL

// isCrowded reports whether other nodes may be waiting for this node's connections.
func (s *Site) isCrowded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isCrowdedLocked()
}

func (s *Site) isCrowdedLocked() bool {
	return !s.crowdedAt.IsZero() && s.set.o.Now().Sub(s.crowdedAt) < crowdedFor
}

// HandOverConnections reports whether this node has just closed the last of the connections that other nodes may be
// waiting for. It returns true at most once after each refusal.
func (s *Site) HandOverConnections() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open > 0 || !s.isCrowdedLocked() || s.set.o.Now().Sub(s.history.Delivered) > s.set.o.Suspend {
		return false
	}
	s.crowdedAt = time.Time{}
	return true
}

// TakeOverConnections lets this node try for the connections that another node has handed over. It ends a backoff only
// if the host has reported too many connections.
func (s *Site) TakeOverConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	lockedOut := s.failures > 0 && s.Classify(s.last.Kind, s.last.Reply).Action == providers.FewerConnections
	if lockedOut {
		s.until = time.Time{}
	}
	if lockedOut || s.isCrowdedLocked() {
		s.rejectedAtConns = 0
	}
}
