package counters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// Item describes a key returned by List, with the limit that was last applied to it.
type Item struct {
	Key
	// Used is the total within the window Window. Limit is the limit, or negative if there was none.
	Used   int64         `json:"used"`
	Limit  int64         `json:"most"`
	Window time.Duration `json:"per"`
	// FirstSeen is when the key was first seen. It is zero for keys that are only counted.
	FirstSeen time.Time `json:"first,omitzero"`
	// Expires is when the key expires.
	Expires time.Time `json:"until"`
}

// listQuery requests the matching keys that a node owns.
type listQuery struct {
	Set      string `json:"set,omitempty"`
	Name     string `json:"name,omitempty"`
	MaxItems int    `json:"most"`
}

// matches reports whether the query selects a key. A set includes its subsets: "accounts" matches
// "accounts.messages".
func (q listQuery) matches(k Key) bool {
	return (q.Name == "" || strings.EqualFold(q.Name, k.Name)) && (q.Set == "" || q.Set == k.Set || strings.HasPrefix(k.Set, q.Set+"."))
}

// List returns up to limit keys that match set and name, where "" matches any, starting with those that have
// used the most of their limit. If some members do not respond, it returns the others' keys together with an
// error that names them.
func (c *Counters) List(ctx context.Context, set, name string, limit int) ([]Item, error) {
	q := listQuery{Set: set, Name: name, MaxItems: limit}
	var nodes []string
	for _, n := range c.membership.Load().usable {
		if n.Name != c.o.Node {
			nodes = append(nodes, n.Name)
		}
	}
	items, err := c.listLocal(ctx, q)
	errs := []error{err}
	for _, r := range methodList.CallAll(ctx, c.call, nodes, syncTimeout, q) {
		if r.Err != nil {
			errs = append(errs, fmt.Errorf("cannot read the rate limit counters from member %s: %w", r.Node, r.Err))
		}
		items = append(items, r.Response...)
	}
	byKey := map[Key]Item{}
	for _, x := range items {
		if before, ok := byKey[x.Key]; !ok || before.Used < x.Used {
			byKey[x.Key] = x
		}
	}
	list := make([]Item, 0, len(byKey))
	for _, x := range byKey {
		list = append(list, x)
	}
	return topItems(list, limit), errors.Join(errs...)
}

// topItems sorts items by the fraction of their limit that is used, and returns the first limit.
func topItems(list []Item, limit int) []Item {
	slices.SortFunc(list, func(a, b Item) int {
		return cmp.Or(cmp.Compare(b.usedFraction(), a.usedFraction()), cmp.Compare(b.Used, a.Used), cmp.Compare(a.Set, b.Set), cmp.Compare(a.Name, b.Name))
	})
	return list[:min(limit, len(list))]
}

// usedFraction returns the fraction of the item's limit that is used.
func (it *Item) usedFraction() float64 { return float64(it.Used) / float64(max(it.Limit, 1)) }

// listLocal returns the keys that match the query and that this node owns.
func (c *Counters) listLocal(_ context.Context, q listQuery) ([]Item, error) {
	v := c.membership.Load()
	now := c.o.Now().UnixMilli()
	var list []Item
	for i, b := range c.buckets {
		if v.order[i][0].Name != c.o.Node {
			continue
		}
		b.mu.Lock()
		for k, r := range b.records {
			if used := r.used(r.WindowMillis, now); r.ExpiresAt > now && (used > 0 || r.FirstSeen != 0) && q.matches(k) {
				list = append(list, r.item(used))
			}
		}
		b.mu.Unlock()
	}
	return topItems(list, q.MaxItems), nil
}

// item converts the record to an Item with the given total.
func (r *record) item(used int64) Item {
	x := Item{Key: r.Key, Used: used, Limit: r.Limit, Window: time.Duration(r.WindowMillis) * time.Millisecond, Expires: time.UnixMilli(r.ExpiresAt)}
	if r.FirstSeen != 0 {
		x.FirstSeen = time.UnixMilli(r.FirstSeen)
	}
	return x
}

// registerMetrics exports the numbers of stored and evicted keys.
func (c *Counters) registerMetrics() error {
	keys, err1 := c.o.Meter.Int64ObservableGauge("quorumta_counters_keys",
		metric.WithDescription("Rate limit and greylisting keys held in memory, including copies held for other nodes"))
	dropped, err2 := c.o.Meter.Int64ObservableCounter("quorumta_counters_dropped",
		metric.WithDescription("Rate limit and greylisting keys evicted early because of the memory limit"))
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("cannot create the rate limit metrics: %w", err)
	}
	_, err := c.o.Meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		var stored, evicted int64
		for _, b := range c.buckets {
			b.mu.Lock()
			stored += int64(len(b.records))
			evicted += b.evicted
			b.mu.Unlock()
		}
		o.ObserveInt64(keys, stored)
		o.ObserveInt64(dropped, evicted)
		return nil
	}, keys, dropped)
	return err
}
