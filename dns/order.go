package dns

import (
	"slices"
	"sync"
	"time"
)

// failurePenalty is how long a failed server is tried last when rotation is enabled.
const failurePenalty = 30 * time.Second

// ignoreCaseDuration is how long a server is queried without case randomization before it is tested again.
const ignoreCaseDuration = 15 * time.Minute

// serverOrder decides which server to query first. Normally that is the one that answered last, so that a dead
// server costs one timeout rather than one per query. With rotation, servers take turns and those that failed
// recently come last.
type serverOrder struct {
	mu        sync.Mutex
	preferred string
	rotation  int
	failures  map[string]time.Time
	// ignoringCase holds when each server was found to need ignoresCase.
	ignoringCase map[string]time.Time
}

// arrange returns the servers in the order in which to query them.
func (o *serverOrder) arrange(servers []server, rotate bool, now time.Time) []server {
	o.mu.Lock()
	defer o.mu.Unlock()
	first := max(slices.IndexFunc(servers, func(s server) bool { return s.address == o.preferred }), 0)
	if rotate {
		first = o.rotation % len(servers)
		o.rotation = first + 1
	}
	ordered := slices.Concat(servers[first:], servers[:first])
	for i := range ordered {
		at, ok := o.ignoringCase[ordered[i].address]
		ordered[i].ignoresCase = ok && now.Sub(at) < ignoreCaseDuration
	}
	if rotate {
		slices.SortStableFunc(ordered, func(a, b server) int { return o.penaltyLocked(a, now) - o.penaltyLocked(b, now) })
	}
	return ordered
}

// penaltyLocked returns the sort key of s: 1 if it failed recently, and 0 otherwise.
func (o *serverOrder) penaltyLocked(s server, now time.Time) int {
	if at, ok := o.failures[s.address]; ok && now.Sub(at) < failurePenalty {
		return 1
	}
	return 0
}

// recordReply makes s the preferred server and clears its last failure.
func (o *serverOrder) recordReply(s server) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.preferred = s.address
	delete(o.failures, s.address)
}

// recordFailure records that a query to s failed.
func (o *serverOrder) recordFailure(s server, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.failures == nil {
		o.failures = map[string]time.Time{}
	}
	o.failures[s.address] = now
}

// recordIgnoresCase records that s answers only queries without case randomization.
func (o *serverOrder) recordIgnoresCase(s server, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ignoringCase == nil {
		o.ignoringCase = map[string]time.Time{}
	}
	o.ignoringCase[s.address] = now
}
