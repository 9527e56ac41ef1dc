package rejectlog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/search/syntax"
)

const (
	callFind         rpc.Method[searchRequest, searchResponse] = "refusals.find"
	callFindDiscards rpc.Method[searchRequest, searchResponse] = "discards.find"
	// findTimeout limits the search on one node, and page is how many rejections a Reader fetches at a time.
	findTimeout = 5 * time.Second
	pageSize    = 1000
)

// Handlers returns the RPC handlers, by method name, that serve searches from other nodes.
func (l *Log) Handlers() map[string]rpc.Handler {
	handlers := rpc.Handlers{}
	l.method().Handle(handlers, l.searchLocal)
	return handlers
}

// method returns the RPC that searches the same log on another node.
func (l *Log) method() rpc.Method[searchRequest, searchResponse] {
	if l.o.Discards {
		return callFindDiscards
	}
	return callFind
}

// recordNoun names the log's records in messages.
func (l *Log) recordNoun() string {
	if l.o.Discards {
		return "discards"
	}
	return "rejections"
}

// searchNode runs a search on one node, locally or by RPC.
func (l *Log) searchNode(ctx context.Context, node string, alive bool, q searchRequest) (a searchResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	switch {
	case node == l.o.Node:
		a, err = l.searchLocal(ctx, q)
	case !alive:
		return a, fmt.Errorf("cannot list the %s recorded by %s: the node is down", l.recordNoun(), node)
	default:
		a, err = l.method().Call(ctx, l.o.Call, node, q)
	}
	if err != nil {
		return a, fmt.Errorf("cannot list the %s recorded by %s: %w", l.recordNoun(), node, err)
	}
	return a, nil
}

// members returns all members, including this node, and whether each is alive.
func (l *Log) members() map[string]bool {
	all := map[string]bool{l.o.Node: true}
	maps.Copy(all, l.o.Peers())
	return all
}

// SearchResult is the merged result of a search on all nodes, newest first.
type SearchResult struct {
	Rejections []Rejection
	// More means that there may be older matches.
	More bool
	// Since is the time from which every responding node's log is complete. It is zero if none keeps a log.
	Since time.Time
	// Missing lists the nodes that did not respond, and why.
	Missing []string
	// Unlisted counts the rejections in floods that may match, but whose recipients were not stored.
	Unlisted int
}

// Find searches all nodes for the newest rejections that match q and, unless before is zero, are older than
// before.
func (l *Log) Find(ctx context.Context, q syntax.Query, before time.Time, limit int) (found SearchResult) {
	if !l.canMatch(q) {
		return found
	}
	req := searchRequest{Query: q, Limit: limit + 1}
	if !before.IsZero() {
		req.Before = before.UnixMicro()
	}
	var mu sync.Mutex
	var searches sync.WaitGroup
	for node, alive := range l.members() {
		searches.Go(func() {
			a, err := l.searchNode(ctx, node, alive, req)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				found.Missing = append(found.Missing, err.Error())
			} else if !a.Disabled && a.Since.After(found.Since) {
				found.Since = a.Since
			}
			found.Unlisted += a.Unlisted
			found.Rejections = append(found.Rejections, a.Rejections...)
		})
	}
	searches.Wait()
	slices.Sort(found.Missing)
	list := found.Rejections
	slices.SortFunc(list, func(a, b Rejection) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Node, b.Node)) })
	end := min(len(list), limit)
	for end > 0 && end < len(list) && list[end].At.Equal(list[end-1].At) { // the next page starts before this time, so include all ties
		end++
	}
	found.Rejections = list[:end]
	found.More = len(list) > limit
	return found
}

// Reader merges the rejections of all nodes in chronological order. It is not safe for concurrent use.
type Reader struct {
	log   *Log
	query syntax.Query
	// members is cached until the next Refresh, because ReadUntil is called for every event.
	members map[string]bool
	nodes   map[string]*nodeCursor
	// Missing maps each node that failed its last query to the error.
	Missing map[string]error
}

// nodeCursor is a Reader's position in one node's log.
type nodeCursor struct {
	after int64
	next  []Rejection
	// exhausted means that the node had no more rejections at the last query.
	exhausted bool
}

// NewReader returns a Reader that starts at the oldest rejection that matches q.
func (l *Log) NewReader(q syntax.Query) *Reader {
	return &Reader{log: l, query: q, members: l.members(), nodes: map[string]*nodeCursor{}, Missing: map[string]error{}}
}

// ReadUntil calls f, oldest first, for each unread rejection before end. A zero end means no bound.
func (r *Reader) ReadUntil(ctx context.Context, end time.Time, f func(*Rejection) error) error {
	for ctx.Err() == nil {
		var oldest *nodeCursor
		for node, alive := range r.members {
			if cursor := r.fillCursor(ctx, node, alive); len(cursor.next) > 0 && (oldest == nil || cursor.next[0].At.Before(oldest.next[0].At)) {
				oldest = cursor
			}
		}
		if oldest == nil || (!end.IsZero() && !oldest.next[0].At.Before(end)) {
			return nil
		}
		if err := f(&oldest.next[0]); err != nil {
			return err
		}
		oldest.next = oldest.next[1:]
	}
	return ctx.Err()
}

// Refresh refreshes the member list and makes the next ReadUntil query the exhausted nodes again.
func (r *Reader) Refresh() {
	r.members = r.log.members()
	for _, p := range r.nodes {
		p.exhausted = false
	}
}

// fillCursor returns a node's cursor, after fetching its next page if none is buffered and the node is not
// exhausted.
func (r *Reader) fillCursor(ctx context.Context, node string, alive bool) *nodeCursor {
	p := r.nodes[node]
	if p == nil {
		p = new(nodeCursor)
		r.nodes[node] = p
	}
	if len(p.next) > 0 || p.exhausted {
		return p
	}
	a, err := r.log.searchNode(ctx, node, alive, searchRequest{Query: r.query, After: p.after, OldestFirst: true, Limit: pageSize})
	delete(r.Missing, node)
	if err != nil {
		r.Missing[node] = err
	}
	p.next = a.Rejections
	p.exhausted = len(a.Rejections) < pageSize
	if len(p.next) > 0 {
		p.after = p.next[len(p.next)-1].At.UnixMicro()
	}
	p.after = max(p.after, a.Through)
	return p
}
