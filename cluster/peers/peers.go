// Package peers monitors the other members of a cluster by requesting a Report from each twice a second.
//
// At most one request per member is in flight. Peers is safe for concurrent use.
package peers

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"quorumta/internal/system/ctxtime"
)

const (
	// interval is how often each member is polled, timeout limits one poll, and aliveFor is how long a member
	// counts as alive after responding.
	interval = 500 * time.Millisecond
	timeout  = 2 * time.Second
	aliveFor = 2 * time.Second
)

// ErrExited marks the error of a poll if the member has just closed its connections and its port. A firewall can refuse
// and reset connections, but does not close them in order.
var ErrExited = errors.New("the member's process has exited")

// Peers holds the last known status of the other members. It is safe for concurrent use.
type Peers struct {
	fetchReport func(ctx context.Context, name string) (Report, error)
	onReport    func(ctx context.Context, name string, r Report)

	mu     sync.Mutex // guards the rest
	others map[string]*state
}

// Peer is the last known status of one member.
type Peer struct {
	Report Report
	// Answered is the time of its last response. Since is the start of its current period of uninterrupted
	// responses.
	Answered, Since time.Time
	// Exited is set if its process was seen to exit after that response.
	Exited bool
}

type state struct {
	Peer
	polling bool
}

// New returns an empty Peers. fetchReport fetches a member's report. onReport is called with each report, concurrently
// for different members.
func New(fetchReport func(ctx context.Context, name string) (Report, error), onReport func(ctx context.Context, name string, r Report)) *Peers {
	return &Peers{fetchReport: fetchReport, onReport: onReport, others: map[string]*state{}}
}

// Set replaces the set of monitored members.
func (p *Peers) Set(names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.others, func(name string, _ *state) bool { return !slices.Contains(names, name) })
	for _, name := range names {
		if p.others[name] == nil {
			p.others[name] = &state{}
		}
	}
}

// Names returns the names of the monitored members, sorted.
func (p *Peers) Names() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.others))
}

// Run polls the members until ctx is done.
func (p *Peers) Run(ctx context.Context) {
	var queries sync.WaitGroup
	defer queries.Wait()
	tick := ctxtime.NewTicker(interval)
	defer tick.Stop()
	for {
		for _, name := range p.Names() {
			if o := p.beginPoll(name); o != nil {
				queries.Go(func() { p.poll(ctx, name, o) })
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// beginPoll marks a poll of the member as in flight and returns its state. It returns nil if one already is,
// or the member is unknown.
func (p *Peers) beginPoll(name string) *state {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.others[name]
	if o == nil || o.polling {
		return nil
	}
	o.polling = true
	return o
}

// poll fetches and records one report from a member.
func (p *Peers) poll(ctx context.Context, name string, o *state) {
	pollCtx, cancel := context.WithTimeout(ctx, timeout)
	r, err := p.fetchReport(pollCtx, name)
	cancel()
	p.recordResult(o, r, err)
	if err == nil {
		p.onReport(ctx, name, r)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	o.polling = false
}

// recordResult updates a member's state with the result of a poll.
func (p *Peers) recordResult(o *state, r Report, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		if errors.Is(err, ErrExited) && o.alive() {
			o.Exited = true
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			o.Answered = time.Time{} // its process is gone
		}
		return
	}
	now := time.Now()
	if now.Sub(o.Answered) > aliveFor || o.Report.Boot != r.Boot {
		o.Since = now
	}
	o.Answered = now
	o.Exited = false
	o.Report = r
}

// Get returns a member's last known status, and whether it has responded recently.
func (p *Peers) Get(name string) (o Peer, alive bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.others[name]; known != nil {
		o = known.Peer
	}
	return o, o.alive()
}

// alive reports whether the member has responded recently.
func (p *Peer) alive() bool { return !p.Answered.IsZero() && time.Since(p.Answered) < aliveFor }

// Overdue reports whether a member has not responded for two poll intervals.
func (p *Peers) Overdue(name string) bool {
	o, _ := p.Get(name)
	return time.Since(o.Answered) >= 2*interval
}

// Leader returns the live member that reports being the shard's active leader in the highest term, and its
// replica's status. leader is "" if there is none.
func (p *Peers) Leader(shard uint16) (leader string, at Replica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, o := range p.others {
		if r := o.Report.Shards[shard]; r.Leads && o.alive() && (leader == "" || r.Term > at.Term) {
			leader = name
			at = r
		}
	}
	return leader, at
}

// Slow returns how many live members report a slow disk.
func (p *Peers) Slow() (count int) {
	for _, name := range p.Names() {
		if o, alive := p.Get(name); alive && o.Report.Slow {
			count++
		}
	}
	return count
}

// SyncLatencies returns the fsync latencies reported by the live members that have a measurement.
func (p *Peers) SyncLatencies() (all []time.Duration) {
	for _, name := range p.Names() {
		if o, alive := p.Get(name); alive && o.Report.SyncMicros > 0 {
			all = append(all, time.Duration(o.Report.SyncMicros)*time.Microsecond)
		}
	}
	return all
}

// AnyCanLead reports whether any other member could accept leadership: it is alive, not draining, not a
// witness, and has the encryption keys.
func (p *Peers) AnyCanLead() bool {
	for _, name := range p.Names() {
		if o, alive := p.Get(name); alive && !o.Report.Draining && !o.Report.Witness && !o.Report.Keyless {
			return true
		}
	}
	return false
}
