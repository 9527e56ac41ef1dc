// Package crew is a goroutine pool for short tasks. Reusing goroutines saves each task the cost of
// growing a new stack. The number of concurrent tasks is not limited.
package crew

import "sync"

// maxIdle is the maximum number of idle goroutines in the pool.
const maxIdle = 64

// Crew is a pool that runs any number of tasks concurrently. The zero value is ready to use. It is safe for
// concurrent use.
type Crew struct {
	// tasks counts unfinished tasks, and running counts goroutines, including idle ones.
	tasks, running sync.WaitGroup

	mu     sync.Mutex
	idle   []chan func()
	closed bool
}

// Go runs f immediately, in an idle goroutine or a new one.
func (c *Crew) Go(f func()) {
	c.tasks.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.idle); n > 0 {
		c.idle[n-1] <- f // buffered, so this does not block
		c.idle = c.idle[:n-1]
		return
	}
	c.running.Go(func() { c.work(f) })
}

// work runs f and then further tasks, until the pool is closed or has enough idle goroutines.
func (c *Crew) work(f func()) {
	next := make(chan func(), 1)
	for ; f != nil; f = <-next {
		f()
		c.tasks.Done()
		if !c.markIdle(next) {
			return
		}
	}
}

// markIdle registers a goroutine's task channel as idle. It returns false if the pool is closed or full, and
// the goroutine should exit.
func (c *Crew) markIdle(next chan func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || len(c.idle) == maxIdle {
		return false
	}
	c.idle = append(c.idle, next)
	return true
}

// Wait waits for all tasks to finish and stops the idle goroutines. Tasks passed to Go afterward still run,
// but their goroutines are not reused.
func (c *Crew) Wait() {
	c.tasks.Wait()
	c.mu.Lock()
	c.closed = true
	for _, next := range c.idle {
		close(next)
	}
	c.idle = nil
	c.mu.Unlock()
	c.running.Wait()
}
