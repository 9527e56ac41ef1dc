package site

import "time"

const (
	// Beyond Options.Concurrency, a connection is added only for a backlog of backlogTime, or of backlogPerConnection
	// jobs for each open one. Some providers limit new connections per minute, and a brief peak is not worth any.
	backlogTime          = 100 * time.Millisecond
	backlogPerConnection = 4
	// A message up to overtakingBytes gets a connection on a full path if long transfers occupy all others.
	overtakingBytes = 64 << 10
)

// Backlog describes the jobs that wait for a connection to a destination.
type Backlog struct {
	Jobs int
	// SizeBytes is the likely size of the next message.
	SizeBytes int64
}

// Admission is the result of a request for another connection.
type Admission uint8

// Admission values.
const (
	// Denied means that a limit forbids the connection, or that the path is full.
	Denied Admission = iota
	// Paced means that the connection is not known to raise throughput yet.
	Paced
	// Admitted means that a slot has been acquired, which ReleaseSlot releases.
	Admitted
)

// Admit is like AcquireSlot, but grants a slot only if another connection is likely to deliver the backlog sooner.
func (s *Site) Admit(b Backlog) Admission {
	s.mu.Lock()
	active := s.active
	isLocalTransport := len(s.target.Hosts) == 0
	isFirstConnection := s.target.Configured && active == 0
	s.mu.Unlock()
	switch working := active - int(s.stalled.Load()); {
	// These always get a connection.
	case isLocalTransport, isFirstConnection:
	case s.path.IsFull():
		// On a congested path, only a small message for a destination without a working connection may overtake.
		if working > 0 || b.SizeBytes > overtakingBytes {
			return Denied
		}
	case working >= s.set.o.Concurrency && !s.scaling.allows(working, b.Jobs, s.set.o.Now()):
		return Paced
	case !s.path.CanAfford(b.SizeBytes):
		return Paced
	}
	if !s.AcquireSlot() {
		return Denied
	}
	if !isLocalTransport {
		s.path.Charge(b.SizeBytes)
	}
	return Admitted
}

// IsCongested reports whether transfers to the destination are progressing slowly because the network is full.
func (s *Site) IsCongested() bool { return s.path.IsCongested() }

// hasExcessConnection reports whether a connection should be closed because it takes throughput from the others. That
// includes one that was opened to overtake long transfers.
func (s *Site) hasExcessConnection() bool {
	stalled := int(s.stalled.Load())
	return s.path.ShouldShed() || (stalled >= s.set.o.InitialConcurrency && s.path.IsFull()) || s.scaling.isAtCeiling(stalled, s.set.o.Now())
}
