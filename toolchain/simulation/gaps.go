package simulation

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"quorumta/policy"
	"quorumta/smtp/rules"
	"quorumta/toolchain/inbound"
)

// Gaps records the information that the simulation of a message has needed but lacked.
type Gaps struct {
	// Replay records the queries that were made to fail. A result depends on one only if it is such a failure.
	policy.Replay
	// assumesClean is set if the message is declared to pass the filters.
	assumesClean bool

	mu sync.Mutex // guards assumed, because filters run concurrently
	// assumed names the first answer that was made up. Every later result may depend on it.
	assumed string
}

// Assume records that the simulation goes on with a made-up answer from the named source.
func (g *Gaps) Assume(source string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.assumed = cmp.Or(g.assumed, source)
}

// assumeNoObjection implements inbound.Answers.Assume.
func (g *Gaps) assumeNoObjection(s inbound.Service, name string) {
	if s != inbound.Filter || !g.assumesClean {
		g.Assume(strings.TrimSpace(string(s) + " " + name))
	}
}

// reset forgets the recorded gaps.
func (g *Gaps) reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.assumed = ""
	g.LastMissing = ""
}

// behind returns the missing information on which the latest result depends, or "". failed says that the result is the
// failure of a condition or a lookup.
func (g *Gaps) behind(failed bool) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if failed {
		return cmp.Or(g.assumed, g.LastMissing)
	}
	return g.assumed
}

// messageCounters counts one message against the rate limits, as if it were the first.
type messageCounters map[[2]string]int64

// Add implements rules.RateCounters.
func (c messageCounters) Add(_ context.Context, set, key string, n int64, per time.Duration, maximum int64) (rules.RateCount, error) {
	name := [2]string{set, key}
	if n >= 0 && maximum >= 0 && c[name]+max(n, 1) > maximum {
		return rules.RateCount{Used: c[name], Exceeded: true, RetryAt: time.Now().Add(per)}, nil
	}
	c[name] += n
	return rules.RateCount{Used: c[name]}, nil
}

// passedGreylist treats every client as one that has retried in time.
type passedGreylist struct{}

// Seen implements rules.GreylistStore.
func (passedGreylist) Seen(context.Context, string, string, time.Duration) (time.Duration, bool, error) {
	const longAgo = 365 * 24 * time.Hour
	return longAgo, true, nil
}
