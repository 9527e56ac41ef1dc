// Package compaction schedules the compactions of a Pebble database without waking an idle process.
//
// Pebble's own scheduler polls each database ten times a second for as long as it is open. This one applies the same
// concurrency limit, and polls only while a compaction is running or waiting.
package compaction

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// pollInterval is how often the concurrency limit of a busy database is checked, because it can rise unannounced.
const pollInterval = 100 * time.Millisecond

// Scheduler implements pebble.CompactionScheduler for one opening of one database. It is also the handle of each
// compaction. Pebble calls it with its own mutex held, so mu is never held during a call that takes that mutex.
type Scheduler struct {
	db      pebble.DBForCompaction
	wake    chan struct{}
	granter sync.WaitGroup

	mu       sync.Mutex // guards the rest
	running  int
	granting bool // the goroutine of granter is running
	closed   bool
	// canceling counts the calls of Compact that are being canceled. While there are any, there is no concurrency limit.
	canceling int
}

var _ pebble.CompactionScheduler = (*Scheduler)(nil)

// NewScheduler returns a value for pebble.Options.Experimental.CompactionScheduler.
func NewScheduler() *Scheduler { return &Scheduler{wake: make(chan struct{}, 1)} }

// Register implements pebble.CompactionScheduler.
func (s *Scheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister implements pebble.CompactionScheduler. The database gets no call afterward.
func (s *Scheduler) Unregister() {
	s.mu.Lock()
	s.closed = true
	s.wakeLocked()
	s.mu.Unlock()
	s.granter.Wait()
}

// TrySchedule implements pebble.CompactionScheduler. After a refusal, the database waits for the scheduler to call it.
func (s *Scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeLocked()
	if !s.reserveLocked() {
		return false, nil
	}
	return true, s
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler.
func (s *Scheduler) UpdateGetAllowedWithoutPermission() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeLocked()
}

// Done implements pebble.CompactionGrantHandle.
func (s *Scheduler) Done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	s.wakeLocked()
}

// Started implements pebble.CompactionGrantHandle. Only the number of compactions matters here.
func (*Scheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (*Scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (*Scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}

// reserveLocked counts another running compaction, if the database allows one.
func (s *Scheduler) reserveLocked() bool {
	if s.closed || (s.canceling == 0 && s.running >= s.db.GetAllowedWithoutPermission()) {
		return false
	}
	s.running++
	return true
}

// wakeLocked makes grantLoop examine the database again.
func (s *Scheduler) wakeLocked() {
	if s.granting {
		select {
		case s.wake <- struct{}{}:
		default: // already signaled
		}
	} else if !s.closed {
		s.granting = true
		s.granter.Go(s.grantLoop)
	}
}

// grantLoop starts the waiting compactions, until none is waiting or running.
func (s *Scheduler) grantLoop() {
	for {
		mayBeWaiting := s.grant()
		s.mu.Lock()
		granting := !s.closed && (mayBeWaiting || s.running > 0 || len(s.wake) > 0)
		s.granting = granting
		s.mu.Unlock()
		if !granting {
			return
		}
		select {
		case <-s.wake:
		case <-time.After(pollInterval):
		}
	}
}

// grant starts as many waiting compactions as the limit allows, and reports whether others may be left.
func (s *Scheduler) grant() (mayBeWaiting bool) {
	for {
		s.mu.Lock()
		reserved := s.reserveLocked()
		s.mu.Unlock()
		if !reserved {
			return true
		}
		waiting, _ := s.db.GetWaitingCompaction()
		if !waiting || !s.db.Schedule(s) {
			s.mu.Lock()
			s.running--
			s.mu.Unlock()
			return waiting
		}
	}
}
