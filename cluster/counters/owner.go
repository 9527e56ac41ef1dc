package counters

import (
	"context"
	"sync"
)

// Values of op.Kind.
const (
	opCount = "count"
	opSeen  = "see"
	opReset = "reset"
)

// op is an operation on a key, executed by its owner. The JSON of op and opResult may gain fields, but no
// field may change its meaning. Times are in milliseconds.
type op struct {
	Key
	Kind string `json:"what"`
	// Amount is counted if it fits within Limit. Unreported is counted unconditionally.
	Amount       int64 `json:"n,omitempty"`
	Unreported   int64 `json:"owed,omitempty"`
	WindowMillis int64 `json:"per,omitempty"`
	Limit        int64 `json:"most,omitempty"`
	// RetentionMillis is how long a seen key is retained.
	RetentionMillis int64 `json:"keep,omitempty"`
}

// opResult is the owner's response to an op.
type opResult struct {
	Used      int64 `json:"used,omitempty"`
	OverLimit bool  `json:"over,omitempty"`
	FitsAt    int64 `json:"fits,omitempty"`
	// Credit is how much the caller may count locally.
	Credit    int64 `json:"spare,omitempty"`
	FirstSeen int64 `json:"first,omitempty"`
	Known     bool  `json:"known,omitempty"`
}

// recordUpdate is a changed part of a record, or all of it, sent to another node. If WantsRecord is set, it is a
// query for that node's record instead.
type recordUpdate struct {
	record
	WantsRecord bool `json:"want,omitempty"`
	// ByOthers, if set, is what the sender knows other processes to have counted. A node that knows more returns its
	// record.
	ByOthers *int64 `json:"others,omitempty"`
}

// executeLocally executes operations on this node as their owner. It first fetches missing records from its
// partners, and afterward replicates the changes to them.
func (c *Counters) executeLocally(ctx context.Context, ops []op) []opResult {
	v := c.membership.Load()
	c.replicate(ctx, v, c.missingRecords(v, ops))
	responses := make([]opResult, len(ops))
	byOthers := make([]*int64, len(ops))
	var updates []recordUpdate
	for i := range ops {
		if x, changed := c.executeOp(v, &ops[i], &responses[i]); changed {
			byOthers[i] = x.ByOthers
			updates = append(updates, x)
		}
	}
	c.replicate(ctx, v, updates)
	updates = nil
	for i := range ops {
		if byOthers[i] != nil {
			updates = append(updates, c.reconsider(v, ops[i], &responses[i], *byOthers[i])...)
		}
	}
	c.replicate(ctx, v, updates)
	return responses
}

// reconsider repeats a count that would not have fit if this node had known what its partner has since reported. That
// happens after another member has stood in for it. byOthers is what it knew. It returns the changes to replicate.
func (c *Counters) reconsider(v *membership, o op, result *opResult, byOthers int64) (updates []recordUpdate) {
	b := c.buckets[bucketOf(o.Key)]
	var missed int64
	b.mu.Lock()
	if r := b.records[o.Key]; r != nil {
		missed = r.countedByOthers(c.o.Boot, c.o.Now().UnixMilli()) - byOthers
	}
	b.mu.Unlock()
	if missed <= 0 {
		return nil
	}
	result.Credit = 0
	result.Used += missed
	if result.Used <= o.Limit {
		return nil
	}
	o.Unreported = 0
	refund := op{Key: o.Key, Kind: opCount, Amount: -o.Amount, WindowMillis: o.WindowMillis, Limit: -1}
	for _, next := range []op{refund, o} {
		*result = opResult{}
		if x, changed := c.executeOp(v, &next, result); changed {
			updates = append(updates, x)
		}
	}
	return updates
}

// missingRecords returns a query for each key that this node lacks and that its partner may have.
func (c *Counters) missingRecords(v *membership, ops []op) []recordUpdate {
	var list []recordUpdate
	for i := range ops {
		at := bucketOf(ops[i].Key)
		m, ok := v.partner(at, c.o.Node)
		if !ok {
			continue
		}
		b := c.buckets[at]
		b.mu.Lock()
		if b.records[ops[i].Key] == nil && b.receivedFrom[m.Name] != m.Boot {
			list = append(list, recordUpdate{Key: ops[i].Key, WantsRecord: true})
		}
		b.mu.Unlock()
	}
	return list
}

// executeOp executes one operation and fills in result. If the record has changed, it returns the change.
func (c *Counters) executeOp(v *membership, o *op, result *opResult) (change recordUpdate, changed bool) {
	b := c.buckets[bucketOf(o.Key)]
	now := c.o.Now().UnixMilli()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.records[o.Key] == nil && (o.Kind == opReset || (o.Kind == opCount && o.Amount == 0 && o.Unreported == 0)) {
		result.OverLimit = o.Limit == 0
		return change, false
	}
	b.changeLocked(o.Key, func(r *record) {
		r.dropFuture(now)
		switch o.Kind {
		case opCount:
			change.record, changed = r.count(o, result, c.o.Boot, now)
			if o.Amount > 0 && o.Limit >= 0 && !result.OverLimit {
				change.ByOthers = new(r.countedByOthers(c.o.Boot, now))
			}
			if len(v.usable) > 1 {
				// Together, the members may count 1% of the remaining capacity locally.
				result.Credit = max(o.Limit-result.Used, 0) / int64(100*v.memberCount)
			}
		case opSeen:
			change.record = r.markSeen(o, result, now)
			changed = true
		case opReset:
			r.clear(now)
			change.record = r.clone()
			changed = true
		}
	})
	b.trimLocked(c.o.MemoryBytes/numBuckets, now)
	return change, changed
}

// count executes a count operation and fills in result. o.Unreported is always counted, and o.Amount only if it fits
// within the limit; a negative limit means none. The amounts go to the row of the process with the given boot ID. If
// anything was counted, it returns the change to replicate.
func (r *record) count(o *op, result *opResult, boot uint64, now int64) (change record, changed bool) {
	if o.Amount != 0 || o.Unreported != 0 {
		r.WindowMillis = o.WindowMillis
	}
	if o.Limit >= 0 {
		r.Limit = o.Limit
	}
	r.prune(now)
	counted := o.Unreported
	result.Used = r.used(o.WindowMillis, now) + counted
	// An amount of 0 asks whether one more would fit.
	if o.Limit >= 0 && o.Amount >= 0 && result.Used+max(o.Amount, 1) > o.Limit {
		result.OverLimit = true
	} else {
		counted += o.Amount
	}
	if counted != 0 {
		touched := r.add(boot, counted, now)
		result.Used = r.used(o.WindowMillis, now)
		change = record{
			Key: r.Key, WindowMillis: r.WindowMillis, Limit: r.Limit, ExpiresAt: r.ExpiresAt, Rows: []nodeCounts{{Boot: boot, Slots: []slot{touched}}},
		}
	}
	if result.OverLimit {
		result.FitsAt = r.fitsAt(max(o.Amount, 1), now)
	}
	return change, counted != 0
}

// markSeen records that the key was seen, and returns the change.
func (r *record) markSeen(o *op, result *opResult, now int64) (change record) {
	if r.FirstSeen != 0 && r.ExpiresAt <= now {
		r.clear(r.ExpiresAt)
	}
	result.Known = r.FirstSeen != 0
	if !result.Known {
		r.FirstSeen = max(now, r.ClearedAt+1)
	}
	r.ExpiresAt = max(r.ExpiresAt, now+o.RetentionMillis)
	result.FirstSeen = r.FirstSeen
	return record{Key: r.Key, FirstSeen: r.FirstSeen, ExpiresAt: r.ExpiresAt, ClearedAt: r.ClearedAt}
}

// replicate sends updates to the partners of their buckets, and waits until each has responded or failed.
func (c *Counters) replicate(ctx context.Context, v *membership, updates []recordUpdate) {
	byNode := map[Member][]recordUpdate{}
	for _, x := range updates {
		at := bucketOf(x.Key)
		if m, ok := v.partner(at, c.o.Node); ok {
			byNode[m] = append(byNode[m], x)
		} else {
			c.markOthersStale(at, "")
		}
	}
	if len(byNode) == 0 {
		return
	}
	var notifications sync.WaitGroup
	for m, list := range byNode {
		notifications.Go(func() {
			informed := m.Name
			if _, err := c.updateBatcher(m.Name).request(ctx, list); err != nil {
				c.backOffMember(m.Name, err)
				informed = ""
			}
			for _, x := range list {
				c.markOthersStale(bucketOf(x.Key), informed)
			}
		})
	}
	notifications.Wait()
}

// markOthersStale records that only the named member, or none if name is "", has received a change to the
// bucket. The other holders are sent the whole bucket again.
func (c *Counters) markOthersStale(bucket int, name string) {
	b := c.buckets[bucket]
	b.mu.Lock()
	defer b.mu.Unlock()
	for other := range b.sentTo {
		if other != name {
			delete(b.sentTo, other)
		}
	}
}
