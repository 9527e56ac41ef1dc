package activequeue

import (
	"container/heap"
	"iter"
)

// ring holds subqueues that take turns, and finds the longest of them. It keeps no empty subqueues. The zero
// value is an empty ring.
type ring[K comparable, Q any] struct {
	// front is the member whose turn is next. The members form a circular list.
	front *member[K, Q]
	// served is the member that had the last turn. Members that join before the next turn go ahead of it.
	served *member[K, Q]
	// byKey is created for the second member, because most rings never have one.
	byKey  map[K]*member[K, Q]
	bySize sizeHeap[K, Q]
	// jobs is the total size of the members.
	jobs int
}

// member is a subqueue in a ring.
type member[K comparable, Q any] struct {
	key   K
	queue Q
	// size is the number of jobs in queue, and index the member's position in ring.bySize.
	size, index int
	prev, next  *member[K, Q]
}

// memberCount returns the number of subqueues.
func (r *ring[K, Q]) memberCount() int { return len(r.bySize) }

// find returns the member with the given key, or nil.
func (r *ring[K, Q]) find(key K) *member[K, Q] {
	if r.front != nil && r.front.key == key {
		return r.front
	}
	return r.byKey[key]
}

// sizeOf returns the number of jobs that the member with the given key has.
func (r *ring[K, Q]) sizeOf(key K) int {
	if m := r.find(key); m != nil {
		return m.size
	}
	return 0
}

// join returns the member with the given key, adding it if necessary. The caller must then call resize.
func (r *ring[K, Q]) join(key K) *member[K, Q] {
	m := r.find(key)
	if m != nil {
		return m
	}
	m = &member[K, Q]{key: key}
	heap.Push(&r.bySize, m)
	if r.front == nil {
		m.prev = m
		m.next = m
		r.front = m
	} else {
		if r.byKey == nil {
			r.byKey = map[K]*member[K, Q]{r.front.key: r.front}
		}
		if r.served == nil {
			m.linkBefore(r.front)
		} else {
			m.linkBefore(r.served)
			if r.front == r.served {
				r.front = m
			}
		}
	}
	if r.byKey != nil {
		r.byKey[key] = m
	}
	return m
}

// resize records the number of jobs that m now has, and removes m if it has none.
func (r *ring[K, Q]) resize(m *member[K, Q], size int) {
	r.jobs += size - m.size
	m.size = size
	if size > 0 {
		heap.Fix(&r.bySize, m.index)
		return
	}
	if r.memberCount() == 1 {
		*r = ring[K, Q]{}
		return
	}
	heap.Remove(&r.bySize, m.index)
	delete(r.byKey, m.key)
	if r.served == m {
		r.served = nil
	}
	if r.front == m {
		r.front = m.next
	}
	m.unlink()
}

// takeTurn returns the member whose turn it is and moves it to the back. The ring must not be empty.
func (r *ring[K, Q]) takeTurn() *member[K, Q] {
	r.served = r.front
	r.front = r.front.next
	return r.served
}

// giveTurn makes m the next member to have a turn.
func (r *ring[K, Q]) giveTurn(m *member[K, Q]) {
	if r.served == m {
		r.served = nil
	}
	if m != r.front {
		m.unlink()
		m.linkBefore(r.front)
		r.front = m
	}
}

// longest returns a member with the most jobs, preferring the one whose turn is last. The ring must not be
// empty.
func (r *ring[K, Q]) longest() *member[K, Q] {
	if last := r.front.prev; last.size == r.bySize[0].size {
		return last
	}
	return r.bySize[0]
}

// hasLongerThan reports whether the longest member would still have at least as many jobs as a subqueue of the given
// size after giving up one place to it.
func (r *ring[K, Q]) hasLongerThan(size int) bool { return r.front != nil && r.bySize[0].size > size+1 }

// all returns the members in the order of their turns. The caller may resize the current one.
func (r *ring[K, Q]) all() iter.Seq[*member[K, Q]] {
	return func(yield func(*member[K, Q]) bool) {
		m := r.front
		for range r.memberCount() {
			next := m.next
			if !yield(m) {
				return
			}
			m = next
		}
	}
}

func (m *member[K, Q]) linkBefore(next *member[K, Q]) {
	m.prev = next.prev
	m.next = next
	m.prev.next = m
	next.prev = m
}

func (m *member[K, Q]) unlink() {
	m.prev.next = m.next
	m.next.prev = m.prev
}

// sizeHeap is a heap with the longest member first.
type sizeHeap[K comparable, Q any] []*member[K, Q]

// Len implements heap.Interface.
func (h sizeHeap[K, Q]) Len() int { return len(h) }

// Less implements heap.Interface.
func (h sizeHeap[K, Q]) Less(i, j int) bool { return h[i].size > h[j].size }

// Swap implements heap.Interface.
func (h sizeHeap[K, Q]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index = i
	h[j].index = j
}

// Push implements heap.Interface.
func (h *sizeHeap[K, Q]) Push(x any) {
	m := x.(*member[K, Q])
	m.index = len(*h)
	*h = append(*h, m)
}

// Pop implements heap.Interface.
func (h *sizeHeap[K, Q]) Pop() any {
	last := len(*h) - 1
	m := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return m
}
