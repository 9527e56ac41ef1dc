package health

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"quorumta/internal/timeutil"
)

const (
	// peerPollInterval is how often each member is polled, timeout limits one poll, and aliveTimeout is how long a member
	// counts as alive after responding.
	peerPollInterval = 500 * time.Millisecond
	peerPollTimeout  = 2 * time.Second
	aliveTimeout     = 2 * time.Second
)

// ErrExited marks the error of a poll if the member has just closed its connections and its port. A firewall can refuse
// and reset connections, but does not close them in order.
var ErrExited = errors.New("the member's process has exited")

// PeerMonitor holds the last known status of the other members. It is safe for concurrent use.
type PeerMonitor struct {
	fetchReport func(ctx context.Context, name string) (Report, error)
	onReport    func(ctx context.Context, name string, r Report)

	mu     sync.Mutex // guards the rest
	others map[string]*peerState
}

// Peer is the last known status of one member.
type Peer struct {
	Report Report
	// RespondedAt is the time of its last response. AliveSince is the start of its current period of uninterrupted
	// responses.
	RespondedAt, AliveSince time.Time
	// Exited is set if its process was seen to exit after that response.
	Exited bool
}

type peerState struct {
	Peer
	polling bool
}

// NewPeerMonitor returns an empty PeerMonitor. fetchReport fetches a member's report. onReport is called with each report, concurrently
// for different members.
func NewPeerMonitor(
	fetchReport func(ctx context.Context, name string) (Report, error), onReport func(ctx context.Context, name string, r Report),
) *PeerMonitor {
	return &PeerMonitor{fetchReport: fetchReport, onReport: onReport, others: map[string]*peerState{}}
}

// SetMembers replaces the set of monitored members.
func (p *PeerMonitor) SetMembers(names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.others, func(name string, _ *peerState) bool { return !slices.Contains(names, name) })
	for _, name := range names {
		if p.others[name] == nil {
			p.others[name] = &peerState{}
		}
	}
}

// Names returns the names of the monitored members, sorted.
func (p *PeerMonitor) Names() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.others))
}

// Run polls the members until ctx is done.
func (p *PeerMonitor) Run(ctx context.Context) {
	var queries sync.WaitGroup
	defer queries.Wait()
	tick := timeutil.NewAlignedTicker(peerPollInterval)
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
func (p *PeerMonitor) beginPoll(name string) *peerState {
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
func (p *PeerMonitor) poll(ctx context.Context, name string, peer *peerState) {
	pollCtx, cancel := context.WithTimeout(ctx, peerPollTimeout)
	r, err := p.fetchReport(pollCtx, name)
	cancel()
	p.recordResult(peer, r, err)
	if err == nil {
		p.onReport(ctx, name, r)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	peer.polling = false
}

// recordResult updates a member's state with the result of a poll.
func (p *PeerMonitor) recordResult(peer *peerState, r Report, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		if errors.Is(err, ErrExited) && peer.alive() {
			peer.Exited = true
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			peer.RespondedAt = time.Time{} // its process is gone
		}
		return
	}
	now := time.Now()
	if now.Sub(peer.RespondedAt) > aliveTimeout || peer.Report.Boot != r.Boot {
		peer.AliveSince = now
	}
	peer.RespondedAt = now
	peer.Exited = false
	peer.Report = r
}

// Get returns a member's last known status, and whether it has responded recently.
func (p *PeerMonitor) Get(name string) (peer Peer, alive bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.others[name]; known != nil {
		peer = known.Peer
	}
	return peer, peer.alive()
}

// alive reports whether the member has responded recently.
func (p *Peer) alive() bool {
	return !p.RespondedAt.IsZero() && time.Since(p.RespondedAt) < aliveTimeout
}

// IsOverdue reports whether a member has not responded for two poll intervals.
func (p *PeerMonitor) IsOverdue(name string) bool {
	o, _ := p.Get(name)
	return time.Since(o.RespondedAt) >= 2*peerPollInterval
}

// Leader returns the live member that reports being the shard's active leader in the highest term, and its
// replica's status. leader is "" if there is none.
func (p *PeerMonitor) Leader(shard uint16) (leader string, replica ReplicaReport) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, o := range p.others {
		if r := o.Report.Shards[shard]; r.IsLeader && o.alive() && (leader == "" || r.Term > replica.Term) {
			leader = name
			replica = r
		}
	}
	return leader, replica
}

// CountSlowDisks returns how many live members report a slow disk.
func (p *PeerMonitor) CountSlowDisks() (count int) {
	for _, name := range p.Names() {
		if o, alive := p.Get(name); alive && o.Report.SlowDisk {
			count++
		}
	}
	return count
}

// SyncLatencies returns the fsync latencies reported by the live members that have a measurement.
func (p *PeerMonitor) SyncLatencies() (all []time.Duration) {
	for _, name := range p.Names() {
		if o, alive := p.Get(name); alive && o.Report.SyncMicros > 0 {
			all = append(all, time.Duration(o.Report.SyncMicros)*time.Microsecond)
		}
	}
	return all
}

// AnyCanLead reports whether any other member could accept leadership: it is alive, not draining, not a
// witness, and has the encryption keys.
func (p *PeerMonitor) AnyCanLead() bool {
	for _, name := range p.Names() {
		if o, alive := p.Get(name); alive && !o.Report.Draining && !o.Report.Witness && !o.Report.LacksKeys {
			return true
		}
	}
	return false
}
