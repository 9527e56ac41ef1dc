package leak

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// maxBatches is the number of batches in a row during which an account must grow to count as a leak. Pools, idle
// connections and work in progress make it grow only during some.
const maxBatches = 8

// maxPoolBatches replaces maxBatches for the memory of raftPools.
const maxPoolBatches = 3 * maxBatches

// raftPools lists the owners of the TLS state and the buffers of idle Raft connections. Each election can fill
// another pool, so this memory levels off only after about 15 outages.
var raftPools = []string{
	"cluster/wire.(*Port).", "cluster/wire.batchingTLSConn.", "cluster/wire.(*batchingConn).",
	"cluster/transport.(*Transport).newAppendConn", "cluster/transport.(*Transport).RequestVote", "cluster/transport.(*Transport).RequestPreVote",
}

// bounded lists the owners of memory that grows for longer than the test runs, up to a limit or an expiry.
var bounded = []string{
	"admin/api.codec.Marshal",                // pooled buffers, which the test's own profiles enlarge
	"queue/content.(*Digests).cacheChecksum", // a cache of recent content
	"queue/event",                            // the feed's recent events
	"queue/codec.",                           // their strings
	"queue/feed.",
	"queue/state/rowcache.",                             // a cache of recent rows
	"telemetry/mailflow.(*window).",                     // the latest results
	"admin/stats.(*counter).",                           // a cache of recent messages
	"admin/stats.countsBySecond.",                       // time buckets
	"queue/search/index.(*segmentBuilder).",             // the next segment of the index, until it is written
	"queue/search/index.(*outcomeCounter).cacheDomains", // a cache of recent messages
	"delivery/limit.(*deliveryLog).",                    // the deliveries of the last minute
	"smtp.(*outageWait).awaitEvent",                     // the runtime's caches of wait records, which a large select fills
	"runtime.systemstack",                               // reusable goroutine descriptors; goroutines have their own accounts
}

// phase is a table of operations, which a batch runs rounds times.
type phase struct {
	name       string
	operations map[string]operation
	rounds     int
	// minLeakBytes is the smallest leak per round that the phase looks for.
	minLeakBytes int
}

func TestNothingGrowsWithWork(t *testing.T) {
	const mailRounds = 15
	r := startRelay(t)
	testenv.Retry(t, waitTimeout, time.Second, func() error {
		return r.callAPI("WebhookSet", fmt.Sprintf(`{"name": "all", "url": %q}`, r.values["$WEBHOOK"]))
	})
	r.findLeaks(phase{name: "mail", operations: mailOperations, rounds: mailRounds, minLeakBytes: 100})
	r.findLeaks(phase{name: "admin calls", operations: adminOperations, rounds: 3, minLeakBytes: 1024})
	r.findLeaks(phase{name: "changes", operations: changeOperations, rounds: 1, minLeakBytes: 8192})

	r.findLeaks(phase{name: "outages", operations: outageOperations, rounds: 1, minLeakBytes: 100 * waitingPerStep})
	r.requests.requireAtLeast(t, mailRounds)
	for _, transport := range []string{"maildir", "mbox", "pipe"} {
		if _, err := os.Stat(r.dir + "/mail/" + transport); err != nil {
			t.Errorf("the %s transport has delivered nothing: %v", transport, err)
		}
	}
}

// findLeaks repeats equal batches until each account has stopped growing during one, and reports those that never do.
func (r *relay) findLeaks(p phase) {
	before := r.runBatch(p, 0)
	suspects := map[account][]int64{}
	for batch := 1; ; batch++ {
		after := r.runBatch(p, batch)
		growing := map[account][]int64{}
		for a, amount := range after {
			growth := append(suspects[a], amount-before[a])
			if len(growth) < batch || !p.isSuspect(a, latestGrowth(growth)) {
				continue
			}
			if batch == batchLimit(a) {
				r.t.Errorf("%s: the %s of %s keep growing, by %v", p.name, a.resource, a.owner, growth)
				continue
			}
			growing[a] = growth
		}
		if batch >= maxBatches/2 {
			r.logLater("%s, batch %d: still growing: %v", p.name, batch, growing)
		}
		if len(growing) == 0 {
			return
		}
		before, suspects = after, growing
	}
}

// logLater logs a line when the test ends, so that its output begins with the errors.
func (r *relay) logLater(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	r.t.Cleanup(func() { r.t.Log(line) })
}

// batchLimit returns the number of batches in a row during which an account must grow to count as a leak.
func batchLimit(a account) int {
	if a.resource == liveBytes && a.isOwnedBy(raftPools) {
		return maxPoolBatches
	}
	return maxBatches
}

// isOwnedBy reports whether the account's owner starts with one of the prefixes.
func (a account) isOwnedBy(prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(a.owner, prefix) })
}

// latestGrowth returns an account's growth during the last batch. Once it has grown for a while, the batch before
// counts too, because a measurement that includes work in progress hides the growth that follows it.
func latestGrowth(growth []int64) int64 {
	last := len(growth) - 1
	if last < maxBatches/2 {
		return growth[last]
	}
	return (growth[last-1] + growth[last]) / 2
}

// isSuspect reports whether an account's growth during one batch may be a leak.
func (p phase) isSuspect(a account, growth int64) bool {
	if a.resource != liveBytes {
		return growth >= int64(p.rounds+1)/2
	}
	if a.isOwnedBy(bounded) {
		return false
	}
	return growth >= int64(p.rounds*p.minLeakBytes)
}

// runBatch runs a batch, waits for its mail to leave, and returns the node's usage.
func (r *relay) runBatch(p phase, batch int) usage {
	for round := range p.rounds {
		for _, name := range slices.Sorted(maps.Keys(p.operations)) {
			// Like any client, the test repeats what the node defers while it starts or holds an election.
			testenv.Retry(r.t, waitTimeout, time.Second, func() error {
				err := p.operations[name](r, batch*p.rounds+round+1)
				if err != nil {
					r.logLater("%s: %v", name, err)
				}
				return err
			})
		}
	}
	r.emptyQueue()
	return r.measure()
}
