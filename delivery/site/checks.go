package site

import (
	"slices"
	"time"
)

// CheckFailure is the failure of a periodic check at one next hop.
type CheckFailure struct {
	Failure
	// Check identifies the check, Hop is the name that operators see, and Stage is the step that has failed.
	Check, Hop, Stage string
	// Key is the key of the hop's target, or Hop if routing has found none.
	Key   string
	Since time.Time
}

// SetCheckFailures replaces the failures of one check in the records of their hops.
func (s *Set) SetCheckFailures(check string, failures []CheckFailure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.sites {
		one.checks = slices.DeleteFunc(one.checks, func(f CheckFailure) bool { return f.Check == check })
	}
	for _, f := range failures {
		f.Check = check
		one := s.findLocked(f.Key)
		one.checks = append(one.checks, f)
	}
}

// CheckFailures returns the failures of all checks, in no particular order.
func (s *Set) CheckFailures() (failures []CheckFailure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.sites {
		failures = append(failures, one.checks...)
	}
	return failures
}
