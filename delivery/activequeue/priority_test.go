package activequeue

import (
	"fmt"
	"testing"
	"time"

	"quorumta/mail"
)

func TestPriorityQueueFavorsUrgentWithoutStarvation(t *testing.T) {
	var r priorityQueue
	add := func(p mail.Priority, n int) {
		for i := range n {
			r.push(&Job{Sender: fmt.Sprint(i), Priority: p})
		}
	}
	add(-4, 100)
	add(0, 100)
	if j := r.pop(); j.Priority != 0 {
		t.Errorf("first job has priority %d, want 0", j.Priority)
	}
	add(9, 100)
	served := map[mail.Priority]int{}
	for range 80 {
		served[r.pop().Priority]++
	}
	if served[9] != 70 || served[0] != 5 || served[-4] != 5 {
		t.Errorf("80 jobs by priority = %v, want 70 of 9, 5 of 0 and 5 of -4", served)
	}
	left := r.len()
	r.pushFront(r.pop())
	r.filter(func(j *Job) bool { return j.Priority != 0 })
	if r.len() != left-94 {
		t.Errorf("filter() left %d of %d, want 94 removed", r.len(), left)
	}
	if old := r.takeOlderThan(time.Now(), 40); len(old) != 40 || r.len() != left-94-40 {
		t.Errorf("takeOlderThan() took %d and left %d, want 40 taken", len(old), r.len())
	}
	for r.pop() != nil {
	}
	if r.len() != 0 || len(r.levels) != 0 {
		t.Errorf("queue after draining = %+v, want it empty", r)
	}
}

func TestEvictRemovesOnlyLowerPriority(t *testing.T) {
	var r priorityQueue
	r.push(&Job{Priority: 0})
	r.push(&Job{Priority: -3})
	if j := r.evict(&Job{Priority: -3}); j != nil {
		t.Errorf("evict() removed a job of equal priority %d", j.Priority)
	}
	if j := r.evict(&Job{}); j == nil || j.Priority != -3 || r.len() != 1 {
		t.Errorf("evict() = %+v with %d left, want the job of priority -3 and 1 left", j, r.len())
	}
	if j := r.evict(&Job{}); j != nil {
		t.Error("evict() removed a job of equal priority")
	}
}

// The displaced message stays in the due index.
func TestUrgentMailDisplacesOtherMailWhenFull(t *testing.T) {
	l := newLanes(400)
	for i := range 1000 {
		l.put(fmt.Sprint("a", i), "dead")
	}
	before := l.Load().Jobs
	k := Key{l.o, "urgent"}
	if !l.Admit(k) {
		t.Fatal("Admit() rejected the urgent message")
	}
	l.Add(&Job{Key: k, Recipients: []uint32{0}, Priority: 5}, l.site("dead"))
	l.MarkRouted(k)
	if got := l.Load().Jobs; got != before {
		t.Errorf("got %d jobs, want %d as before", got, before)
	}
	lane := l.destQueues["dead"]
	if j := l.Next(lane, 0, func() bool { return false }); j == nil || j.Key != k {
		t.Errorf("Next() = %+v, want the urgent message", j)
	}
	known := 0
	for i := range 1000 {
		if k := (Key{l.o, mail.MessageID(fmt.Sprint("a", i))}); l.entries[k] != nil {
			known++
		}
	}
	if known != before-1 {
		t.Errorf("%d other messages remain of %d, want exactly one displaced", known, before)
	}
}
