package counters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
)

// Item is a key in a list, with the limit by which it was last counted.
type Item struct {
	Key
	// Used is how much counts, of Most in the time Per; Most is negative where there was no limit.
	Used int64         `json:"used"`
	Most int64         `json:"most"`
	Per  time.Duration `json:"per"`
	// First is when it was first seen; zero for what is counted.
	First time.Time `json:"first,omitzero"`
	// Until is when it is forgotten.
	Until time.Time `json:"until"`
}

// query asks a node for the keys whose home it is.
type query struct {
	Set  string `json:"set,omitempty"`
	Name string `json:"name,omitempty"`
	Most int    `json:"most"`
}

// matches reports whether a key is asked for. A set stands for those below it, too: accounts
// for accounts.messages.
func (q query) matches(k Key) bool {
	return (q.Name == "" || strings.EqualFold(q.Name, k.Name)) && (q.Set == "" || q.Set == k.Set || strings.HasPrefix(k.Set, q.Set+"."))
}

// List tells of the keys of a set with a name, "" for any, of so many at most: those that have
// used most of their limit first. An error names the members that did not answer; the others'
// keys are there all the same.
func (c *Counters) List(ctx context.Context, set, name string, most int) ([]Item, error) {
	all, q := c.view.Load().all, query{Set: set, Name: name, Most: most}
	lists, errs := make([][]Item, len(all)), make([]error, len(all))
	var asking sync.WaitGroup
	for i, m := range all {
		asking.Go(func() {
			if m.Name == c.o.Node {
				lists[i], errs[i] = c.listHere(ctx, q)
				return
			}
			ctx, cancel := context.WithTimeout(ctx, handTime)
			defer cancel()
			if err := c.call.Do(ctx, m.Name, methodList, q, &lists[i]); err != nil {
				errs[i] = fmt.Errorf("read rate limit counters from member %s: %w", m.Name, err)
			}
		})
	}
	asking.Wait()
	byKey := map[Key]Item{}
	for _, x := range slices.Concat(lists...) {
		if before, ok := byKey[x.Key]; !ok || before.Used < x.Used {
			byKey[x.Key] = x
		}
	}
	list := make([]Item, 0, len(byKey))
	for _, x := range byKey {
		list = append(list, x)
	}
	return first(list, most), errors.Join(errs...)
}

// first sorts a list, and cuts it.
func first(list []Item, most int) []Item {
	slices.SortFunc(list, func(a, b Item) int {
		return cmp.Or(cmp.Compare(b.share(), a.share()), cmp.Compare(b.Used, a.Used), cmp.Compare(a.Set, b.Set), cmp.Compare(a.Name, b.Name))
	})
	return list[:min(most, len(list))]
}

// share is how much of its limit is used.
func (x *Item) share() float64 { return float64(x.Used) / float64(max(x.Most, 1)) }

// listHere answers a query.
func (c *Counters) listHere(_ context.Context, q query) ([]Item, error) {
	v, now := c.view.Load(), c.o.Now().UnixMilli()
	var list []Item
	for i, b := range c.buckets {
		if v.order[i][0].Name != c.o.Node {
			continue
		}
		b.mu.Lock()
		for k, r := range b.records {
			if used := r.used(r.Per, now); r.Until > now && (used > 0 || r.First != 0) && q.matches(k) {
				list = append(list, r.item(used))
			}
		}
		b.mu.Unlock()
	}
	return first(list, q.Most), nil
}

func (r *record) item(used int64) Item {
	x := Item{Key: r.Key, Used: used, Most: r.Most, Per: time.Duration(r.Per) * time.Millisecond, Until: time.UnixMilli(r.Until)}
	if r.First != 0 {
		x.First = time.UnixMilli(r.First)
	}
	return x
}

// publish tells how much is remembered here.
func (c *Counters) publish() error {
	keys, err1 := c.o.Meter.Int64ObservableGauge("quorumta_counters_keys",
		metric.WithDescription("Rate limit and greylisting keys held in memory, including copies held for other nodes"))
	dropped, err2 := c.o.Meter.Int64ObservableCounter("quorumta_counters_dropped",
		metric.WithDescription("Rate limit and greylisting keys evicted early because of the memory limit"))
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("make the metrics of counters: %w", err)
	}
	_, err := c.o.Meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		var here, gone int64
		for _, b := range c.buckets {
			b.mu.Lock()
			here += int64(len(b.records))
			gone += b.dropped
			b.mu.Unlock()
		}
		o.ObserveInt64(keys, here)
		o.ObserveInt64(dropped, gone)
		return nil
	}, keys, dropped)
	return err
}
