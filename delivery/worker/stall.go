package worker

import (
	"sync"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/internal/timeutil"
	"quorumta/mail"
)

// A Returned verdict makes a recipient due at once and does not advance its retry schedule. These
// limits keep any sequence of such verdicts from becoming a tight loop (PROTOCOL 59).
const (
	// stallsPerPause is the number of stalled attempts at one host after which the recipients pause.
	stallsPerPause = 4
	// The pause starts at minStallPause and doubles up to maxStallPause.
	minStallPause = 2 * time.Second
	maxStallPause = 5 * time.Minute
	// maxStalls limits the table, which is cleared when it is full.
	maxStalls = 50_000
)

// stallKey identifies the attempts at one host since the recipient was last deferred. The host is
// part of the key so that failover through many upstreams does not count as a loop.
type stallKey struct {
	id               mail.MessageID
	recipient, tries uint32
	transport, host  string
}

// stalls counts attempts that returned all of their recipients. It is safe for concurrent use.
type stalls struct {
	mu     sync.Mutex
	counts map[stallKey]int
}

// pause counts the attempt if it made no progress, and returns how long its recipients must wait.
func (s *stalls) pause(a *outcome.Attempt, verdicts []outcome.Verdict) time.Duration {
	for i := range verdicts {
		if verdicts[i].Outcome != outcome.Returned {
			return 0
		}
	}
	if len(verdicts) == 0 {
		return 0
	}
	n := verdicts[0].Recipient
	key := stallKey{a.Message.Accepted.ID, n, a.Message.Recipients[n].Tries, a.Transport, a.Host}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil || len(s.counts) >= maxStalls {
		s.counts = map[stallKey]int{}
	}
	s.counts[key]++
	count := s.counts[key]
	if count%stallsPerPause != 0 {
		return 0
	}
	return timeutil.Backoff{Min: minStallPause, Max: maxStallPause}.Delay(count/stallsPerPause - 1)
}
