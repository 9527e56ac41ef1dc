package counters

import (
	"context"
	"time"
)

// syncRequest carries record updates and queries to another node, and lists the buckets that it transfers
// completely.
type syncRequest struct {
	From            string         `json:"from"`
	Boot            uint64         `json:"boot"`
	Records         []recordUpdate `json:"records,omitempty"`
	CompleteBuckets []int          `json:"whole,omitempty"`
}

// syncResponse holds the records that the sender of a syncRequest needs.
type syncResponse struct {
	Records []record `json:"records,omitempty"`
}

// syncBatchSize is the approximate number of records per bucket transfer RPC.
const syncBatchSize = 5000

// syncBuckets sends each member the buckets that it should hold and that it has not received completely.
func (c *Counters) syncBuckets(ctx context.Context) {
	v := c.membership.Load()
	for _, m := range v.usable {
		if m.Name == c.o.Node {
			continue
		}
		batch := syncRequest{}
		for i := range c.buckets {
			if !v.isHolder(i, m.Name) || !c.addBucket(i, m, &batch) {
				continue
			}
			if len(batch.Records) >= syncBatchSize {
				c.sendBuckets(ctx, m, batch)
				batch = syncRequest{}
			}
		}
		if len(batch.CompleteBuckets) > 0 {
			c.sendBuckets(ctx, m, batch)
		}
	}
}

// addBucket adds a bucket's records to a batch, unless the member already has them, and reports whether it
// did. Later changes are sent as they happen.
func (c *Counters) addBucket(bucket int, m Member, batch *syncRequest) bool {
	b := c.buckets[bucket]
	b.mu.Lock()
	defer b.mu.Unlock()
	if boot, ok := b.sentTo[m.Name]; ok && boot == m.Boot {
		return false
	}
	b.sentTo[m.Name] = m.Boot
	for _, r := range b.records {
		batch.Records = append(batch.Records, recordUpdate{record: r.clone()})
	}
	batch.CompleteBuckets = append(batch.CompleteBuckets, bucket)
	return true
}

// sendBuckets sends a batch of complete buckets. If that fails, they are sent again later.
func (c *Counters) sendBuckets(ctx context.Context, m Member, batch syncRequest) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	if err := c.sendSync(ctx, m.Name, batch); err != nil {
		for _, i := range batch.CompleteBuckets {
			b := c.buckets[i]
			b.mu.Lock()
			delete(b.sentTo, m.Name)
			b.mu.Unlock()
		}
		c.backOffMember(m.Name, err)
	}
}

// sendSync sends a syncRequest to a member, and merges the records in its response.
func (c *Counters) sendSync(ctx context.Context, node string, x syncRequest) error {
	x.From = c.o.Node
	x.Boot = c.o.Boot
	k, err := methodSync.Call(ctx, c.call, node, x)
	if err != nil {
		return err
	}
	for i := range k.Records {
		c.mergeRecord(node, &k.Records[i])
	}
	return nil
}

// mergeRecord merges a record received from a member into the local bucket.
func (c *Counters) mergeRecord(from string, x *record) {
	b := c.buckets[bucketOf(x.Key)]
	now := c.o.Now().UnixMilli()
	x.dropFuture(now)
	if x.ExpiresAt <= now {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	changed := false
	b.changeLocked(x.Key, func(r *record) { changed = r.merge(x) })
	if changed { // the other holders of the bucket may not have this change yet
		for name := range b.sentTo {
			if name != from {
				delete(b.sentTo, name)
			}
		}
	}
	b.trimLocked(c.o.MemoryBytes/numBuckets, now)
}

// serveSync serves a syncRequest: it merges the updates and returns the records that are queried, or of
// which the sender has missed counts.
func (c *Counters) serveSync(_ context.Context, x syncRequest) (syncResponse, error) {
	var k syncResponse
	now := c.o.Now().UnixMilli()
	for i := range x.Records {
		r := &x.Records[i]
		if !r.WantsRecord {
			c.mergeRecord(x.From, &r.record)
		}
		if !r.WantsRecord && r.ByOthers == nil {
			continue
		}
		b := c.buckets[bucketOf(r.Key)]
		b.mu.Lock()
		if stored := b.records[r.Key]; stored != nil && (r.WantsRecord || stored.countedByOthers(x.Boot, now) > *r.ByOthers) {
			k.Records = append(k.Records, stored.clone())
		}
		b.mu.Unlock()
	}
	for _, i := range x.CompleteBuckets {
		if i >= 0 && i < numBuckets {
			b := c.buckets[i]
			b.mu.Lock()
			b.receivedFrom[x.From] = x.Boot
			b.mu.Unlock()
		}
	}
	return k, nil
}

// RPC timeouts. An owner that has missed no counts contacts its partner at most twice before it responds, and the client
// waits for both.
const (
	opTimeout     = time.Second
	updateTimeout = 400 * time.Millisecond
	syncTimeout   = 5 * time.Second
)
