package counters

import (
	"context"
	"time"
)

// syncRequest carries record updates and queries to another node, and lists the buckets that it transfers
// completely.
type handed struct {
	From    string   `json:"from"`
	Boot    uint64   `json:"boot"`
	Records []copied `json:"records,omitempty"`
	Whole   []int    `json:"whole,omitempty"`
}

// syncResponse holds the records that a syncRequest queried.
type known struct {
	Records []record `json:"records,omitempty"`
}

// syncBatchSize is the approximate number of records per bucket transfer RPC.
const mostHanded = 5000

// syncBuckets sends each member the buckets that it should hold and that it has not received completely.
func (c *Counters) handOver(ctx context.Context) {
	v := c.view.Load()
	for _, m := range v.all {
		if m.Name == c.o.Node {
			continue
		}
		batch := handed{}
		for i := range c.buckets {
			if !v.wants(i, m.Name) || !c.begin(i, m, &batch) {
				continue
			}
			if len(batch.Records) >= mostHanded {
				c.hand(ctx, m, batch)
				batch = handed{}
			}
		}
		if len(batch.Whole) > 0 {
			c.hand(ctx, m, batch)
		}
	}
}

// addBucket adds a bucket's records to a batch, unless the member already has them, and reports whether it
// did. Later changes are sent as they happen.
func (c *Counters) begin(bucket int, m Member, batch *handed) bool {
	b := c.buckets[bucket]
	b.mu.Lock()
	defer b.mu.Unlock()
	if run, ok := b.told[m.Name]; ok && run == m.Boot {
		return false
	}
	b.told[m.Name] = m.Boot
	for _, r := range b.records {
		batch.Records = append(batch.Records, copied{record: r.clone()})
	}
	batch.Whole = append(batch.Whole, bucket)
	return true
}

// sendBuckets sends a batch of complete buckets. If that fails, they are sent again later.
func (c *Counters) hand(ctx context.Context, m Member, batch handed) {
	ctx, cancel := context.WithTimeout(ctx, handTime)
	defer cancel()
	if err := c.give(ctx, m.Name, batch); err != nil {
		for _, i := range batch.Whole {
			b := c.buckets[i]
			b.mu.Lock()
			delete(b.told, m.Name)
			b.mu.Unlock()
		}
		c.passOver(m.Name, err)
	}
}

// sendSync sends a syncRequest to a member, and merges the records in its response.
func (c *Counters) give(ctx context.Context, node string, x handed) error {
	x.From, x.Boot = c.o.Node, c.o.Boot
	var k known
	if err := c.call.Do(ctx, node, methodHand, x, &k); err != nil {
		return err
	}
	for i := range k.Records {
		c.take(node, &k.Records[i])
	}
	return nil
}

// mergeRecord merges a record received from a member into the local bucket.
func (c *Counters) take(from string, x *record) {
	b, now := c.buckets[bucketOf(x.Key)], c.o.Now().UnixMilli()
	if x.dropFuture(now); x.Until <= now {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	news := false
	b.changeLocked(x.Key, func(r *record) { news = r.merge(x) })
	if news { // the other holders of the bucket may not have this change yet
		for name := range b.told {
			if name != from {
				delete(b.told, name)
			}
		}
	}
	b.trimLocked(c.o.Memory/buckets, now)
}

// serveSync serves a syncRequest: it merges the updates and returns the queried records.
func (c *Counters) taken(_ context.Context, x handed) (known, error) {
	var k known
	for i := range x.Records {
		r := &x.Records[i]
		if !r.Want {
			c.take(x.From, &r.record)
			continue
		}
		b := c.buckets[bucketOf(r.Key)]
		b.mu.Lock()
		if have := b.records[r.Key]; have != nil {
			k.Records = append(k.Records, have.clone())
		}
		b.mu.Unlock()
	}
	for _, i := range x.Whole {
		if i >= 0 && i < buckets {
			b := c.buckets[i]
			b.mu.Lock()
			b.heard[x.From] = x.Boot
			b.mu.Unlock()
		}
	}
	return k, nil
}

// RPC timeouts. An owner contacts its partner at most twice before it responds, and the client waits for both.
const (
	askTime  = time.Second
	tellTime = 400 * time.Millisecond
	handTime = 5 * time.Second
)
