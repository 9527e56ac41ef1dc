package goroutine

import (
	"sync/atomic"
	"testing"
)

func TestTasksRunConcurrentlyAndWaitCoversAll(t *testing.T) {
	var c Pool
	var ran atomic.Int64
	for range 3 {
		gate := make(chan struct{})
		for range 200 {
			c.Go(func() { <-gate; ran.Add(1) }) // none finishes before all are submitted
		}
		close(gate)
		c.tasks.Wait()
	}
	c.Go(func() { c.Go(func() { ran.Add(1) }) })
	c.Wait()
	if n := ran.Load(); n != 601 {
		t.Errorf("%d tasks ran, want 601", n)
	}
}

func TestGoroutinesAreReused(t *testing.T) {
	var c Pool
	task := func() {}
	c.Go(task)
	c.tasks.Wait()
	if n := testing.AllocsPerRun(1000, func() { c.Go(task); c.tasks.Wait() }); n > 1 {
		t.Errorf("Go() allocates %v times per task, want at most 1", n)
	}
	c.Wait()
}
