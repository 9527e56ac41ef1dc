package stats

import (
	"context"
	"slices"
	"strconv"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	// sampleInterval is how often the length of each shard's queue is recorded.
	sampleInterval = 10 * time.Second
	// The sampler reads scanBatchSize messages per shard, then pauses pauseFactor times as long as that took, up
	// to a minute. This keeps it to about 1% of a CPU.
	scanBatchSize = 1000
	pauseFactor   = 100
)

// sampler records queue lengths. A shard's total is always available, but the counts by name require repeated
// scans, which take minutes for a large queue.
type sampler struct {
	counter // used only to intern names
	shards  map[uint16]*queueScan
}

// queueScan counts a shard's queued messages by name.
type queueScan struct {
	// lastComplete is the last complete scan. inProgress is the current one, which has reached the message after.
	lastComplete, inProgress *bucket
	after                    mail.MessageID
	endedAt                  time.Time
	// version is the state in which the latest scan began. If the shard is still in it after that scan, done is exact.
	version state.Version
}

// sampleLoop scans the queues and records their lengths until ctx is done.
func (c *Collector) sampleLoop(ctx context.Context) {
	s := sampler{shards: map[uint16]*queueScan{}}
	var next time.Time // earliest time of the next scan
	for lastSample := (time.Time{}); ; {
		shards := c.o.Shards()
		if start := time.Now(); !start.Before(next) {
			for _, shard := range shards {
				s.scanBatch(c, shard)
			}
			next = time.Now().Add(min(pauseFactor*time.Since(start), time.Minute))
		}
		if time.Since(lastSample) >= sampleInterval {
			lastSample = time.Now()
			for _, shard := range shards {
				s.recordLength(c, shard)
			}
		}
		for shard := range s.shards {
			if !slices.Contains(shards, shard) {
				delete(s.shards, shard)
			}
		}
		if !timeutil.Sleep(ctx, timeutil.UntilAlignedTick(time.Second)) {
			return
		}
	}
}

// scanBatch advances the census of a shard by up to scanBatchSize messages.
func (s *sampler) scanBatch(collector *Collector, shard uint16) {
	c := s.shards[shard]
	if c == nil {
		c = &queueScan{lastComplete: new(bucket), inProgress: new(bucket)}
		s.shards[shard] = c
	}
	if c.after == "" && time.Since(c.endedAt) < sampleInterval {
		return
	}
	_ = collector.o.View(shard, func(r state.Reader) { // without a replica there is nothing to count
		if c.after == "" {
			version := state.VersionOf(r)
			if version.IsSame(c.version) {
				c.endedAt = time.Now()
				return
			}
			c.version = version
		}
		remaining := scanBatchSize
		names := map[Name]bool{}
		state.EachMessagePart(r, c.after, func(m *state.Message, last bool) bool {
			s.addRecipientNames(names, m)
			if !last {
				return true
			}
			s.countQueued(c.inProgress, m, names)
			names = map[Name]bool{}
			c.after = m.Accepted.ID
			remaining--
			return remaining > 0
		})
		if remaining > 0 {
			*c = queueScan{lastComplete: c.inProgress, inProgress: new(bucket), endedAt: time.Now(), version: c.version}
		}
	})
}

// addRecipientNames adds the domains and hosts of the queued recipients of m to names.
func (s *sampler) addRecipientNames(names map[Name]bool, m *state.Message) {
	for i := range m.Recipients {
		if r := &m.Recipients[i]; r.Phase.IsQueued() {
			names[s.internName(Domain, r.Address.Domain)] = true
			names[s.internName(Host, r.Host)] = true
		}
	}
}

// countQueued counts a queued message once under each name of its origin, and under the names of its recipients.
func (s *sampler) countQueued(to *bucket, m *state.Message, names map[Name]bool) {
	for _, n := range s.originNames(&m.Accepted) {
		names[n] = true
	}
	for n := range names {
		if n.Text != "" {
			to.row(n)[Queue]++
		}
	}
}

// recordLength stores the length of a shard's queue for the current minute. The bucket's weight favors the
// replica that is furthest along in the log.
func (s *sampler) recordLength(collector *Collector, shard uint16) {
	var sample bucket
	var total int64
	if collector.o.View(shard, func(r state.Reader) {
		total = int64(state.ReadCounts(r).Messages)
		sample.weight = uint64(max(state.LastTimestamp(r).UnixMilli(), 1))
	}) != nil {
		return
	}
	if scan := s.shards[shard]; scan != nil && total > 0 {
		sample.add(scan.lastComplete, func(to, counted *Row) { to[Queue] = min(counted[Queue], total) })
	}
	*sample.row(Name{}) = Row{Queue: total, Sampled: 1}
	collector.store.put(makeID(sourceQueue+strconv.Itoa(int(shard)), minuteOf(collector.o.Now())),
		encodedBucket{sample.weight, sample.encode(maxNamesPerMinute)})
}
