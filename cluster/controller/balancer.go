package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"quorumta/cluster/health"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

const (
	rebalanceInterval = time.Second
	// transferCooldown is how long leadership stays in place after a planned transfer (PROTOCOL 29). It does not apply
	// after a failover or drain, whose result was not a choice.
	transferCooldown = time.Minute
	// minUptime is how long a member must have been responsive before it is given leadership.
	minUptime = 2 * time.Second
	// maxTransferLag is how many entries a voter may be behind and still be given leadership.
	maxTransferLag = 1024

	transferTimeout = 10 * time.Second
	// noticeTimeout limits notifying the target of a transfer.
	noticeTimeout = time.Second
	// leavingPenalty is added to the leadership count of a leaving member, which makes it the last choice.
	leavingPenalty = 1 << 16
	// cordonedPenalty ranks a cordoned member even after a leaving one.
	cordonedPenalty = 2 * leavingPenalty
	drainInterval   = 50 * time.Millisecond
)

// RPC methods. Their names and JSON may change only with the cluster's format version.
const (
	methodTransfer       = "cluster.transfer"
	methodTransferNotice = "cluster.notice"

	TransferRPC       rpc.Method[TransferRequest, struct{}] = methodTransfer
	TransferNoticeRPC rpc.Method[uint16, struct{}]          = methodTransferNotice
)

// LeadershipGroups gives access to this node's replicas. It must be safe for concurrent use.
type LeadershipGroups interface {
	// All returns the groups in order of shard.
	All() []GroupStatus
	// Get returns the group of a shard.
	Get(shard uint16) (GroupStatus, error)
	// Transfer transfers a shard's leadership to the voter with the Raft ID.
	Transfer(ctx context.Context, shard uint16, id string) error
}

// BalancerOptions configures a Balancer. Every field except Cordoned is required.
type BalancerOptions struct {
	Self   string // the node's name
	Peers  *health.PeerMonitor
	Groups LeadershipGroups
	// PreferredLeader returns the name of the shard's preferred leader, or "". Leaving reports whether a member is
	// leaving the cluster.
	PreferredLeader func(shard uint16) string
	Leaving         func(name string) bool
	// IneligibleToLead reports whether this node must not lead: its disk is too full or too slow, or it lacks an encryption key.
	IneligibleToLead func() bool
	// Cordoned reports whether a member should lead only if no other can.
	Cordoned func(name string) bool
	// Call calls an RPC method on another node.
	Call rpc.Transport
	Log  *slog.Logger
}

// GroupStatus is the status of a Raft group, as far as leadership transfers need it.
type GroupStatus struct {
	Shard    uint16
	IsLeader bool // this node is the active leader
	Commit   uint64
	Voters   []string // Raft IDs
	Term     uint64
}

// TransferRequest asks a shard's leader to transfer leadership.
type TransferRequest struct {
	Shard uint16 `json:"shard"`
	To    string `json:"to"`
}

// Balancer transfers shard leadership. It is safe for concurrent use.
type Balancer struct {
	o         BalancerOptions
	transfers *transferTracker
	yields    yieldTracker
	draining  atomic.Bool
}

// NewBalancer returns a Balancer.
func NewBalancer(o BalancerOptions) *Balancer {
	return &Balancer{o: o, transfers: newTransferTracker(), yields: yieldTracker{byShard: map[uint16]yieldStart{}}}
}

// Run rebalances the leadership of the shards that this node leads, until ctx is done.
func (m *Balancer) Run(ctx context.Context) {
	tick := timeutil.NewAlignedTicker(rebalanceInterval)
	defer tick.Stop()
	for {
		for _, g := range m.o.Groups.All() {
			if g.IsLeader && (m.mustEvacuate() || !m.transfers.transferredWithin(g.Shard, transferCooldown)) {
				m.rebalance(ctx, g)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// mustEvacuate reports whether this node must give up all leadership that another member can take.
func (m *Balancer) mustEvacuate() bool { return m.cannotLead() || m.isCordoned(m.o.Self) }

// cannotLead reports whether this node is draining or unfit, so that even a cordoned member is a better leader.
func (m *Balancer) cannotLead() bool { return m.Draining() || m.o.IneligibleToLead() }

// rebalance transfers a shard that this node leads to its preferred leader or, if this node must evacuate, to
// the best available one.
func (m *Balancer) rebalance(ctx context.Context, g GroupStatus) {
	to := m.o.PreferredLeader(g.Shard)
	if m.mustEvacuate() {
		to = m.evacuationTarget(g)
	}
	if to == "" || to == m.o.Self || !m.isEligible(to, g) {
		return
	}
	if m.isCordoned(to) && !m.cannotLead() {
		return
	}
	// A leader that has just failed still counts as alive, but has not reported the new term. A transfer to it
	// would block the shard until it times out.
	if o, _ := m.o.Peers.Get(to); o.Report.Shards[g.Shard].Term < g.Term {
		return
	}
	move := m.Move
	if m.mustEvacuate() {
		move = m.evacuate
	}
	if err := move(ctx, g.Shard, to); err != nil && ctx.Err() == nil {
		m.o.Log.Info("leadership transfer failed", "shard", g.Shard, "to", to, "err", err)
	}
}

// isEligible reports whether the member is a healthy, up-to-date voter that may be given the shard's
// leadership.
func (m *Balancer) isEligible(name string, g GroupStatus) bool {
	o, alive := m.o.Peers.Get(name)
	at := o.Report.Shards[g.Shard]
	return alive && time.Since(o.AliveSince) >= minUptime &&
		!o.Report.Draining && !(o.Report.Witness && g.Shard != 0) && !o.Report.SlowDisk &&
		!o.Report.SlowerThanPeers && !o.Report.LowOnDisk && !o.Report.LacksKeys && !at.Stopped &&
		at.Applied+maxTransferLag >= g.Commit && m.voterID(g, name) != ""
}

// voterID returns the member's Raft ID if it is a voter in the group, and "" otherwise.
func (m *Balancer) voterID(g GroupStatus, name string) string {
	o, _ := m.o.Peers.Get(name)
	if id := name + "/" + o.Report.Incarnation; slices.Contains(g.Voters, id) {
		return id
	}
	return ""
}

// evacuationTarget chooses the eligible member to take over a shard, or returns "". It picks the preferred
// leader, or else the member that leads the fewest shards. Leaving and cordoned members come last, because
// leadership would soon move again.
func (m *Balancer) evacuationTarget(g GroupStatus) string {
	best := ""
	fewest := 0
	for _, name := range m.o.Peers.Names() {
		if !m.isEligible(name, g) {
			continue
		}
		o, _ := m.o.Peers.Get(name)
		leaderships := m.transfers.countLeaderships(name, o.Report.LedShards())
		switch {
		case m.isCordoned(name):
			leaderships += cordonedPenalty
		case m.o.Leaving(name):
			leaderships += leavingPenalty
		case name == m.o.PreferredLeader(g.Shard):
			leaderships = -1
		}
		if best == "" || leaderships < fewest {
			best = name
			fewest = leaderships
		}
	}
	return best
}

// Move transfers the leadership of a shard that this node leads, and starts the cooldown on both nodes.
func (m *Balancer) Move(ctx context.Context, shard uint16, to string) error {
	return m.transfer(ctx, shard, to, func(ctx context.Context) {
		m.transfers.startCooldown(shard)
		m.notifyTarget(ctx, shard, to)
	})
}

// evacuate transfers leadership without starting the cooldown. As after a failover, the new leader is not a
// deliberate choice and may be changed at once.
func (m *Balancer) evacuate(ctx context.Context, shard uint16, to string) error {
	return m.transfer(ctx, shard, to, func(context.Context) {})
}

// transfer validates the target, calls beforeTransfer, and then transfers the shard's leadership.
func (m *Balancer) transfer(ctx context.Context, shard uint16, to string, beforeTransfer func(context.Context)) error {
	g, err := m.o.Groups.Get(shard)
	if err != nil {
		return err
	}
	id := m.voterID(g, to)
	if id == "" {
		return fmt.Errorf("%s cannot become the leader because it is not a voting replica of shard %d", to, shard)
	}
	if !m.transfers.begin(shard) {
		return fmt.Errorf("a leadership transfer for shard %d is already in progress", shard)
	}
	defer m.transfers.end(shard)
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	beforeTransfer(ctx)
	if err := m.o.Groups.Transfer(ctx, shard, id); err != nil {
		return err
	}
	m.transfers.recordHandover(shard, to)
	m.o.Log.Info("the lead was moved", "shard", shard, "to", to)
	return nil
}

// notifyTarget tells the target of a transfer to start its cooldown. If that fails, leadership may move once
// more.
func (m *Balancer) notifyTarget(ctx context.Context, shard uint16, to string) {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	if _, err := TransferNoticeRPC.Call(ctx, m.o.Call, to, shard); err != nil {
		m.o.Log.Info("failed to announce a leadership transfer to its target", "shard", shard, "to", to, "err", err)
	}
}

// HandleNotice serves methodTransferNotice. It starts the cooldown for a shard that is being transferred to this node.
func (m *Balancer) HandleNotice(_ context.Context, shard uint16) (struct{}, error) {
	m.transfers.startCooldown(shard)
	return struct{}{}, nil
}

// HandleTransfer serves methodTransfer. It performs a transfer requested by an operator, if the target is eligible.
func (m *Balancer) HandleTransfer(ctx context.Context, r TransferRequest) (struct{}, error) {
	g, err := m.o.Groups.Get(r.Shard)
	if err != nil || r.To == m.o.Self {
		return struct{}{}, err
	}
	if m.isCordoned(r.To) {
		return struct{}{}, fmt.Errorf("%s is cordoned; run quorumta cluster uncordon %[1]s first", r.To)
	}
	if !m.isEligible(r.To, g) {
		return struct{}{}, fmt.Errorf("%s is not eligible to lead shard %d: the node must have been up for %s, be caught up, not be draining, have a healthy disk with free space, and have all needed encryption keys", r.To, r.Shard, minUptime)
	}
	return struct{}{}, m.Move(ctx, r.Shard, r.To)
}

// Draining reports whether Drain was called.
func (m *Balancer) Draining() bool { return m.draining.Load() }

// Drain transfers all of this node's leaderships, including that of the control group, and declines new ones
// until the process exits. It returns when the node leads no group with other voters or ctx is done, or at
// once if all other nodes are down or draining.
func (m *Balancer) Drain(ctx context.Context) error {
	m.draining.Store(true)
	tick := time.NewTicker(drainInterval)
	defer tick.Stop()
	for {
		remaining, err := m.drainOnce(ctx)
		if remaining == 0 || !m.o.Peers.AnyCanLead() {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("the drain is incomplete because this node still leads %d of the shards: %w", remaining, errors.Join(err, ctx.Err()))
		}
	}
}

// drainOnce tries to transfer every group that this node leads, and returns how many it found.
func (m *Balancer) drainOnce(ctx context.Context) (remaining int, err error) {
	for _, g := range m.o.Groups.All() {
		if !g.IsLeader || len(g.Voters) == 1 { // no other node could ever lead a single-voter group
			continue
		}
		remaining++
		to := m.evacuationTarget(g)
		if to == "" {
			err = errors.New("no other member is able to take over leadership")
			continue
		}
		err = m.evacuate(ctx, g.Shard, to)
	}
	return remaining, err
}
