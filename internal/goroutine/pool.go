package goroutine

import "sync"

// maxIdleGoroutines is the maximum number of idle goroutines in the pool.
const maxIdleGoroutines = 64

// Pool is a pool that runs any number of tasks concurrently. The zero value is ready to use. It is safe for
// concurrent use.
type Pool struct {
	// tasks counts unfinished tasks, and running counts goroutines, including idle ones.
	tasks, running sync.WaitGroup

	mu     sync.Mutex
	idle   []chan func()
	closed bool
}

// Go runs f immediately, in an idle goroutine or a new one.
func (p *Pool) Go(f func()) {
	p.tasks.Add(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.idle); n > 0 {
		p.idle[n-1] <- f // buffered, so this does not block
		p.idle = p.idle[:n-1]
		return
	}
	p.running.Go(func() { p.work(f) })
}

// work runs f and then further tasks, until the pool is closed or has enough idle goroutines.
func (p *Pool) work(f func()) {
	next := make(chan func(), 1)
	for ; f != nil; f = <-next {
		f()
		p.tasks.Done()
		if !p.markIdle(next) {
			return
		}
	}
}

// markIdle registers a goroutine's task channel as idle. It returns false if the pool is closed or full, and
// the goroutine should exit.
func (p *Pool) markIdle(next chan func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) == maxIdleGoroutines {
		return false
	}
	p.idle = append(p.idle, next)
	return true
}

// Wait waits for all tasks to finish and stops the idle goroutines. Tasks passed to Go afterward still run,
// but their goroutines are not reused.
func (p *Pool) Wait() {
	p.tasks.Wait()
	p.mu.Lock()
	p.closed = true
	for _, next := range p.idle {
		close(next)
	}
	p.idle = nil
	p.mu.Unlock()
	p.running.Wait()
}
