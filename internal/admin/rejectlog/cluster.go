package rejectlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/queue/call"
	"quorumta/queue/search/words"
)

const (
	callFind = "refusals.find"
	// findTime is how long a node may take, and page how many refusals a Reader asks it for.
	findTime = 5 * time.Second
	page     = 1000
)

// Handlers answer the calls of other nodes, by their names.
func (l *Log) Handlers() map[string]call.Handler {
	return map[string]call.Handler{callFind: call.HandlerOf(l.here)}
}

// at has a node search. One with an older program has kept nothing.
func (l *Log) at(ctx context.Context, node string, alive bool, q request) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, findTime)
	defer cancel()
	switch {
	case node == l.o.Node:
		a, err = l.here(ctx, q)
	case !alive:
		return a, fmt.Errorf("rejections recorded by %s, which is down", node)
	default:
		a, err = call.Do[request, answer](ctx, l.o.Call, node, callFind, q)
	}
	switch {
	case errors.Is(err, call.ErrNoMethod):
		return answer{Off: true}, nil
	case err != nil:
		return a, fmt.Errorf("rejections recorded by %s: %w", node, err)
	}
	return a, nil
}

// nodes are all members, and whether they live.
func (l *Log) nodes() map[string]bool {
	all := map[string]bool{l.o.Node: true}
	maps.Copy(all, l.o.Others())
	return all
}

// Found is what the nodes have found, the newest first.
type Found struct {
	Refusals []Refusal
	// More: there may be older ones than the last of these.
	More bool
	// Since is from when on all nodes have kept all; zero where none keeps any.
	Since time.Time
	// Missing says which nodes did not answer, and why.
	Missing []string
}

// Find asks all nodes for their newest refusals that fit a query, before a time if that is not zero.
func (l *Log) Find(ctx context.Context, q words.Query, before time.Time, limit int) (found Found) {
	if !possible(q) {
		return found
	}
	ask := request{Query: q, Limit: limit + 1}
	if !before.IsZero() {
		ask.Before = before.UnixMicro()
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	for node, alive := range l.nodes() {
		all.Go(func() {
			a, err := l.at(ctx, node, alive, ask)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				found.Missing = append(found.Missing, err.Error())
			} else if !a.Off && a.Since.After(found.Since) {
				found.Since = a.Since
			}
			found.Refusals = append(found.Refusals, a.Refusals...)
		})
	}
	all.Wait()
	slices.Sort(found.Missing)
	list := found.Refusals
	slices.SortFunc(list, func(a, b Refusal) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Node, b.Node)) })
	end := min(len(list), limit)
	for end > 0 && end < len(list) && list[end].At.Equal(list[end-1].At) { // the next page begins before that time
		end++
	}
	found.Refusals, found.More = list[:end], len(list) > limit
	return found
}

// Reader reads the refusals of all nodes in the order of time. One goroutine uses it.
type Reader struct {
	log   *Log
	query words.Query
	// members are as they were at the beginning, or at the last Again: Until is called for each event.
	members map[string]bool
	nodes   map[string]*place
	// Missing says which nodes did not answer when they were last asked, by their names.
	Missing map[string]error
}

// place is how far a node's refusals are read.
type place struct {
	after int64
	next  []Refusal
	// over: the node had no more when it was last asked.
	over bool
}

// Read begins with the oldest refusal that fits a query.
func (l *Log) Read(q words.Query) *Reader {
	return &Reader{log: l, query: q, members: l.nodes(), nodes: map[string]*place{}, Missing: map[string]error{}}
}

// Until calls f for the refusals before a time that it was not called for yet; zero: for all.
func (r *Reader) Until(ctx context.Context, end time.Time, f func(*Refusal) error) error {
	for ctx.Err() == nil {
		var first *place
		for node, alive := range r.members {
			if p := r.fill(ctx, node, alive); len(p.next) > 0 && (first == nil || p.next[0].At.Before(first.next[0].At)) {
				first = p
			}
		}
		if first == nil || !end.IsZero() && !first.next[0].At.Before(end) {
			return nil
		}
		if err := f(&first.next[0]); err != nil {
			return err
		}
		first.next = first.next[1:]
	}
	return ctx.Err()
}

// Again has the nodes asked once more that had nothing left.
func (r *Reader) Again() {
	r.members = r.log.nodes()
	for _, p := range r.nodes {
		p.over = false
	}
}

// fill asks a node for its next refusals, where none is at hand.
func (r *Reader) fill(ctx context.Context, node string, alive bool) *place {
	p := r.nodes[node]
	if p == nil {
		p = new(place)
		r.nodes[node] = p
	}
	if len(p.next) > 0 || p.over {
		return p
	}
	a, err := r.log.at(ctx, node, alive, request{Query: r.query, After: p.after, Oldest: true, Limit: page})
	if delete(r.Missing, node); err != nil {
		r.Missing[node] = err
	}
	p.next, p.over = a.Refusals, len(a.Refusals) < page
	if len(p.next) > 0 {
		p.after = p.next[len(p.next)-1].At.UnixMicro()
	}
	p.after = max(p.after, a.Through)
	return p
}
