package delivery

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/delivery/failures"
	"quorumta/delivery/waiting"
)

// knownFailures is what the cluster knows of hosts that fail, and which of them
// were found to work of late.
type knownFailures struct {
	*failures.Table
	recentFlushes
	recovered recovered
	// waiting is what the mail of this node's shards waits for.
	waiting *waiting.List
	latest  latest
}

// recovered are the sites, by the names of their hosts, that have come back and whose
// mail has not been looked for yet. After an outage there are thousands, and each
// reading of the queue does for all of them.
type recovered struct {
	mu    sync.Mutex
	sites [][]string
	// later are those that will be added again, by their first host.
	later map[string]bool
	// some has a value when there are some.
	some chan struct{}
}

func (r *recovered) add(hosts []string) {
	r.mu.Lock()
	r.sites = append(r.sites, hosts)
	r.mu.Unlock()
	select {
	case r.some <- struct{}{}:
	default:
	}
}

// addLater adds a site after a time, once.
func (r *recovered) addLater(hosts []string, after time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.later == nil {
		r.later = map[string]bool{}
	}
	if r.later[hosts[0]] {
		return
	}
	r.later[hosts[0]] = true
	time.AfterFunc(after, func() {
		r.mu.Lock()
		delete(r.later, hosts[0])
		r.mu.Unlock()
		r.add(hosts)
	})
}

func (r *recovered) take() [][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	sites := r.sites
	r.sites = nil
	return sites
}

// hostsWork has mail that waits for hosts tried soon: one of them works again, and the
// others are of its site.
func (d *Deliverer) hostsWork(keys []failures.Key) {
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
	// flushShare is how many times its own duration looking for mail rests, at least
	// flushRest: delivery goes on beside it.
	flushShare = 9
	flushRest  = 100 * time.Millisecond
)

// flushRecovered looks for mail whose hosts are back until ctx ends.
func (d *Deliverer) flushRecovered(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.failures.recovered.some:
		}
		began := d.o.Now()
		d.flush(ctx, d.failures.recovered.take())
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(flushRest, flushShare*d.o.Now().Sub(began))):
		}
	}
}

// flush makes the mail due that waits for sites which are back, but for those whose
// mail was made due a moment ago.
func (d *Deliverer) flush(ctx context.Context, sites [][]string) {
	now, later := hostNames{}, hostNames{}
	for _, hosts := range sites {
		if d.failures.Begin(hosts[0], d.o.Now()) {
			now.Add(hosts)
		} else {
			later.Add(hosts) // there may be no other news
			d.failures.recovered.addLater(hosts, flushPause)
		}
	}
	d.sites.Wake(later, d.o.Now().Add(flushPause))
	if len(now) == 0 {
		return
	}
	d.sites.Wake(now, d.o.Now())
	d.flushLatest(ctx, now)
	for _, q := range d.offices.all() {
		n, err := d.flushShard(ctx, q, now)
		if err != nil {
			d.o.Log.Warn("failed to reschedule mail for a recovered host; it follows its retry schedule", "host", now.Any(), "hosts", len(now), "error", err)
		}
		if n > 0 {
			d.o.Log.Info("host recovered; retrying its deferred mail", "host", now.Any(), "hosts", len(now), "shard", q.Shard(), "messages", n)
		}
	}
}
