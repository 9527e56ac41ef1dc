package memo

import (
	"slices"
	"sync"
)

// maxResults is the number of results that a Results retains.
const maxResults = 32

// Results holds what has been derived from one immutable value, and is stored in that value. It drops the least recently
// used results. The zero value is ready to use, and is safe for concurrent use.
type Results struct {
	mu sync.Mutex
	// recent ends with the most recently used result.
	recent []result
}

type result struct {
	key any
	get func() any
}

// Derive returns the result for a key, and calls compute if r has none. The key must describe all other inputs of compute.
// As with context keys, each use needs a key type of its own.
func Derive[K comparable, V any](r *Results, key K, compute func() V) V {
	return r.find(key, func() any { return compute() })().(V)
}

// find returns the function that yields the result for a key, and adds one that calls compute if there is none. It keeps
// the maxResults most recently used.
func (r *Results) find(key any, compute func() any) func() any {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := result{key, sync.OnceValue(compute)}
	if i := slices.IndexFunc(r.recent, func(x result) bool { return x.key == key }); i >= 0 {
		x = r.recent[i]
		r.recent = slices.Delete(r.recent, i, i+1)
	} else if len(r.recent) == maxResults {
		r.recent = slices.Delete(r.recent, 0, 1)
	}
	r.recent = append(r.recent, x)
	return x.get
}
