package counters

import (
	"context"
	"sync"
)

// Values of op.What.
const (
	opCount = "count"
	opSeen  = "see"
	opReset = "reset"
)

// op is an operation on a key, executed by its owner. The JSON of op and opResult may gain fields, but no
// field may change its meaning. Times are in milliseconds.
type op struct {
	Key
	What string `json:"what"`
	// N is counted if it fits within Most. Owed is counted unconditionally.
	N    int64 `json:"n,omitempty"`
	Owed int64 `json:"owed,omitempty"`
	Per  int64 `json:"per,omitempty"`
	Most int64 `json:"most,omitempty"`
	// Keep is how long a seen key is retained.
	Keep int64 `json:"keep,omitempty"`
}

// opResult is the owner's response to an op.
type opResult struct {
	Used int64 `json:"used,omitempty"`
	Over bool  `json:"over,omitempty"`
	Fits int64 `json:"fits,omitempty"`
	// Spare is how much the caller may count locally.
	Spare int64 `json:"spare,omitempty"`
	First int64 `json:"first,omitempty"`
	Known bool  `json:"known,omitempty"`
}

// recordUpdate is a changed part of a record, or all of it, sent to another node. If Want is set, it is a
// query for that node's record instead.
type recordUpdate struct {
	record
	Want bool `json:"want,omitempty"`
}

// executeLocally executes operations on this node as their owner. It first fetches missing records from its
// partners, and afterward replicates the changes to them.
func (c *Counters) executeLocally(ctx context.Context, ops []op) []opResult {
	v := c.view.Load()
	c.replicate(ctx, v, c.missingRecords(v, ops))
	responses := make([]opResult, len(ops))
	var updates []recordUpdate
	for i := range ops {
		if x, changed := c.executeOp(v, &ops[i], &responses[i]); changed {
			updates = append(updates, recordUpdate{record: x})
		}
	}
	c.replicate(ctx, v, updates)
	return responses
}

// missingRecords returns a query for each key that this node lacks and that its partner may have.
func (c *Counters) missingRecords(v *view, ops []op) []recordUpdate {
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
			list = append(list, recordUpdate{record: record{Key: ops[i].Key}, Want: true})
		}
		b.mu.Unlock()
	}
	return list
}

// executeOp executes one operation and fills in a. If the record has changed, it returns the change.
func (c *Counters) executeOp(v *view, o *op, a *opResult) (change record, changed bool) {
	b := c.buckets[bucketOf(o.Key)]
	now := c.o.Now().UnixMilli()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.records[o.Key] == nil && (o.What == opReset || (o.What == opCount && o.N == 0 && o.Owed == 0)) {
		a.Over = o.Most == 0
		return change, false
	}
	b.changeLocked(o.Key, func(r *record) {
		r.dropFuture(now)
		switch o.What {
		case opCount:
			change, changed = r.count(o, a, c.o.Boot, now)
			if len(v.all) > 1 {
				a.Spare = max(o.Most-a.Used, 0) / int64(100*v.size)
			}
		case opSeen:
			change = r.markSeen(o, a, now)
			changed = true
		case opReset:
			r.clear(now)
			change = r.clone()
			changed = true
		}
	})
	b.trimLocked(c.o.Memory/buckets, now)
	return change, changed
}

// count executes a count operation in the row of the run by, as far as the limit allows.
func (r *record) count(o *op, a *opResult, by uint64, now int64) (change record, changed bool) {
	if o.N != 0 || o.Owed != 0 {
		r.Per = o.Per
	}
	if o.Most >= 0 {
		r.Most = o.Most
	}
	r.prune(now)
	n := o.Owed
	a.Used = r.used(o.Per, now) + n
	if o.Most >= 0 && o.N >= 0 && a.Used+max(o.N, 1) > o.Most {
		a.Over = true
	} else {
		n += o.N
	}
	if n != 0 {
		touched := r.add(by, n, now)
		a.Used = r.used(o.Per, now)
		change = record{Key: r.Key, Per: r.Per, Most: r.Most, Until: r.Until, Rows: []nodeCounts{{By: by, Slots: []slot{touched}}}}
	}
	if a.Over {
		a.Fits = r.fitsAt(max(o.N, 1), now)
	}
	return change, n != 0
}

// markSeen records that the key was seen, and returns the change.
func (r *record) markSeen(o *op, a *opResult, now int64) (change record) {
	if r.First != 0 && r.Until <= now {
		r.clear(r.Until)
	}
	a.Known = r.First != 0
	if !a.Known {
		r.First = max(now, r.Cleared+1)
	}
	r.Until = max(r.Until, now+o.Keep)
	a.First = r.First
	return record{Key: r.Key, First: r.First, Until: r.Until, Cleared: r.Cleared}
}

// replicate sends updates to the partners of their buckets, and waits until each has responded or failed.
func (c *Counters) replicate(ctx context.Context, v *view, updates []recordUpdate) {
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
