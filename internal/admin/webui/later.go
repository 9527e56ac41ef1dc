package webui

import (
	"context"
	"sync"
	"time"

	"quorumta/internal/system/panics"
)

// slow remembers answers that take too long to be had for each look at a page.
type slow struct {
	// asking are the questions on their way.
	asking sync.WaitGroup

	mu   sync.Mutex // guards all below, and what is remembered
	by   map[string]*remembered
	over bool
}

// remembered is an answer, and whether a newer one is on its way.
type remembered struct {
	at     time.Time
	answer any
	// next is when it is asked for anew.
	next time.Time
	// coming is closed when the newer one is there; nil: nobody has asked for it.
	coming chan struct{}
}

// ofLocked is what is remembered under a key.
func (s *slow) ofLocked(key string) *remembered {
	if s.by == nil || len(s.by) > mostRemembered {
		s.by = map[string]*remembered{}
	}
	if s.by[key] == nil {
		s.by[key] = &remembered{}
	}
	return s.by[key]
}

// forget has everything asked anew: somebody has changed something, and looks what came of it.
func (s *slow) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.by = nil
}

// wait has nothing more asked, and returns when nothing is being asked.
func (s *slow) wait() {
	s.mu.Lock()
	s.over = true
	s.mu.Unlock()
	s.asking.Wait()
}

// pace is how soon answers of a kind are asked for anew.
type pace int

const (
	// seldom is for what takes long to be found out, and changes little.
	seldom pace = iota
	// often is for what the first page cannot do without. Other nodes have to be asked, and beside a
	// full load each of them takes its time.
	often
	// counts is for what a page about counts has nothing to show without.
	counts
)

// terms are on which answers are shown. An answer that is not fresh is asked for anew; a page shows
// the one before as long as that is good. Else it waits for the new one, at most for so long, and
// goes without if the one before is older than kept.
type terms struct{ fresh, good, most, kept time.Duration }

var paces = map[pace]terms{
	seldom: {fresh: 15 * time.Second, good: 20 * time.Second, most: 60 * time.Millisecond, kept: time.Minute},
	often:  {fresh: time.Second, good: 5 * time.Second, most: patience, kept: 5 * time.Second},
	counts: {fresh: 10 * time.Second, good: 10 * time.Second, most: patience, kept: 20 * time.Second},
}

const (
	// failedFor is how long a question rests that nobody could answer.
	failedFor = time.Second
	// mostRemembered bounds them.
	mostRemembered = 1000
)

// later asks for something that a page does not wait for: what comes late stands on the next.
// Everybody may see the same, so that nobody asks twice, and nobody may change it. nil: nobody can
// tell, or not yet.
func later[A any](s *Server, v *visit, key string, p pace, ask func(context.Context) (*A, error)) *A {
	t := paces[p]
	s.slow.mu.Lock()
	r := s.slow.ofLocked(key)
	before, _ := r.answer.(*A)
	age := time.Since(r.at)
	if r.coming == nil && !time.Now().Before(r.next) && !s.slow.over {
		r.coming = make(chan struct{})
		s.slow.asking.Go(func() { renew(s, v, key, t.fresh, r, ask) })
	}
	coming := r.coming
	s.slow.mu.Unlock()
	good := t.good
	if v.follows() {
		good = t.fresh // the page is there already: the next one may take its time
	}
	if coming != nil && !v.ahead && (before == nil || age >= good) {
		timer := time.NewTimer(t.most)
		defer timer.Stop()
		select {
		case <-coming:
			s.slow.mu.Lock()
			before, _ = r.answer.(*A)
			age = time.Since(r.at)
			s.slow.mu.Unlock()
		case <-timer.C:
		case <-v.Context().Done():
		}
	}
	if age < t.kept {
		return before
	}
	return nil
}

// renew replaces what is remembered by a new answer.
func renew[A any](s *Server, v *visit, key string, fresh time.Duration, r *remembered, ask func(context.Context) (*A, error)) {
	ctx, cancel := s.lasting(v, patience)
	defer cancel()
	var answer *A
	_ = panics.Try(s.o.Log, key, func() {
		var err error
		if answer, err = ask(ctx); err != nil {
			answer = nil
		}
	})
	now := time.Now()
	s.slow.mu.Lock()
	defer s.slow.mu.Unlock()
	if r.next = now.Add(failedFor); answer != nil { // else the one before counts as long as it is good
		r.at, r.answer, r.next = now, answer, now.Add(fresh)
	}
	close(r.coming)
	r.coming = nil
}
