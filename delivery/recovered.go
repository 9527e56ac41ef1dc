package delivery

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/delivery/failures"
)

// knownFailures combines the cluster's table of failing hosts with this node's state for detecting their
// recovery.
type knownFailures struct {
	*failures.Table
	recentFlushes
	recovered recoveredSites
	// waiting lists the causes that mail in this node's shards is waiting for.
	waiting        *ProbeScheduler
	recentArrivals recentArrivals
}

// recoveredSites collects the destinations, as lists of host names, that have recovered but have not been flushed
// yet. After an outage there are thousands, and one scan of the queue serves them all.
type recoveredSites struct {
	mu    sync.Mutex
	sites [][]string
	// nonEmpty is signaled when a destination is added.
	nonEmpty chan struct{}
}

// add queues a recovered destination for flushing and wakes flushRecovered.
func (r *recoveredSites) add(hosts []string) {
	r.mu.Lock()
	r.sites = append(r.sites, hosts)
	r.mu.Unlock()
	select {
	case r.nonEmpty <- struct{}{}:
	default:
	}
}

// take removes and returns all queued destinations.
func (r *recoveredSites) take() [][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	sites := r.sites
	r.sites = nil
	return sites
}

// onHostsRecovered schedules a flush for the hosts of a destination, one of which works again.
func (d *Deliverer) onHostsRecovered(keys []failures.Key) {
	var hosts []string
	for _, key := range keys {
		if name, ok := key.HostName(); ok && !slices.Contains(hosts, name) {
			hosts = append(hosts, name)
		}
	}
	if len(hosts) > 0 {
		d.failures.recovered.add(hosts)
	}
}

const (
	// After a flush, flushRecovered sleeps for flushPauseFactor times its duration, and at least
	// minFlushPause, to leave time for delivery.
	flushPauseFactor = 9
	minFlushPause    = 100 * time.Millisecond
)

// flushRecovered flushes the mail of recovered destinations until ctx is canceled.
func (d *Deliverer) flushRecovered(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.failures.recovered.nonEmpty:
		}
		start := d.o.Now()
		d.flush(ctx, d.failures.recovered.take())
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(minFlushPause, flushPauseFactor*d.o.Now().Sub(start))):
		}
	}
}

// flush makes the mail waiting for recovered destinations due now. A destination that was flushed within
// flushPause is flushed later instead.
func (d *Deliverer) flush(ctx context.Context, sites [][]string) {
	flushedHosts := hostNames{}
	postponed := hostNames{}
	for _, hosts := range sites {
		if d.failures.Begin(hosts[0], d.o.Now()) {
			flushedHosts.Add(hosts)
		} else {
			postponed.Add(hosts) // no further notification may arrive
			d.Schedule("flush of "+hosts[0], flushPause, func(context.Context) time.Duration {
				d.failures.recovered.add(hosts)
				return 0
			})
		}
	}
	d.sites.EndBackoffBy(postponed, d.o.Now().Add(flushPause))
	if len(flushedHosts) == 0 {
		return
	}
	d.sites.EndBackoffBy(flushedHosts, d.o.Now())
	d.flushLatest(ctx, flushedHosts)
	for _, q := range d.leaders.all() {
		n, err := d.flushShard(ctx, q, flushedHosts)
		if err != nil {
			d.o.Log.Warn("failed to reschedule mail for a recovered host; it follows its retry schedule", "host", flushedHosts.First(),
				"hosts", len(flushedHosts), "error", err)
		}
		if n > 0 {
			d.o.Log.Info("host recovered; retrying its deferred mail", "host", flushedHosts.First(),
				"hosts", len(flushedHosts), "shard", q.Shard(), "messages", n)
		}
	}
}
