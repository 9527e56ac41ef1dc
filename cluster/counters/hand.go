package counters

import (
	"context"
	"time"
)

// handed is what one node tells another: records, of which it may want to know more, and which
// buckets it has told completely by now.
type handed struct {
	From    string   `json:"from"`
	Boot    uint64   `json:"boot"`
	Records []copied `json:"records,omitempty"`
	Whole   []int    `json:"whole,omitempty"`
}

// known is the answer: what was wanted.
type known struct {
	Records []record `json:"records,omitempty"`
}

// mostHanded is about how many records are handed over in one call.
const mostHanded = 5000

// handOver tells each member what it should have and has not been told.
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

// begin adds a bucket to a batch, unless the member has it. What changes from then on is told
// as it happens.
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

// hand hands over a batch. Where that fails it is begun again.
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

// give tells a member, and takes what it knows of what was wanted.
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

// take merges what a member has told.
func (c *Counters) take(from string, x *record) {
	b, now := c.buckets[bucketOf(x.Key)], c.o.Now().UnixMilli()
	if x.dropFuture(now); x.Until <= now {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	news := false
	b.changeLocked(x.Key, func(r *record) { news = r.merge(x) })
	if news { // it has to reach those who should have it, and may not have heard it there
		for name := range b.told {
			if name != from {
				delete(b.told, name)
			}
		}
	}
	b.trimLocked(c.o.Memory/buckets, now)
}

// taken answers a member that hands over.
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

// Times of calls. A home tells its partner twice before it answers at the most, and a client
// waits for all of it.
const (
	askTime  = time.Second
	tellTime = 400 * time.Millisecond
	handTime = 5 * time.Second
)
