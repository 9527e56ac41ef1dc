package retention

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

const (
	itemName = "retention"
	// methodConfiguredLimits returns the limits in a member's running configuration.
	methodConfiguredLimits rpc.Method[struct{}, Limits] = "retention.wanted"

	updateInterval = time.Second
	callTimeout    = 5 * time.Second
)

// Cluster is the part of *cluster.Node that a Manager uses.
type Cluster interface {
	rpc.Registry
	ClusterID() string
	Map() control.Map
	StoreItem(ctx context.Context, x control.Item, content []byte, before uint64, retain int) error
}

// SyncState says how a node's configuration relates to the cluster's.
type SyncState int

const (
	// OutOfSync means that it is behind the stored version, differs from it, or is on trial.
	OutOfSync SyncState = iota
	// ManagedByFile means that each member's file decides, so a reduction needs the response of every member.
	ManagedByFile
	// ManagedByPush means that it is the confirmed version, which members that are down will also run.
	ManagedByPush
)

// Options configures a Manager. All fields are required.
type Options struct {
	Node Cluster
	Name string
	Call rpc.Transport
	// SyncState is called only by Run.
	SyncState func() SyncState
	// SyncMap waits until the node's cluster map is current.
	SyncMap func(context.Context) error
	Audit   func(Change)
	// Now returns the time, and whether it is trusted.
	Now func() (time.Time, bool)
	Log *slog.Logger
}

// Manager is one node's part in the agreement. It is safe for concurrent use.
type Manager struct {
	o          Options
	configured atomic.Pointer[Limits]
	// synced is set once the cluster map is not older than this process.
	synced atomic.Bool

	mu         sync.Mutex // guards the cache of the decoded item
	itemNumber uint64
	stored     record
}

// New returns a Manager for a node that starts with the given settings, and registers its RPC.
func New(o Options, configured Limits) *Manager {
	k := &Manager{o: o}
	k.Configure(configured)
	methodConfiguredLimits.Handle(o.Node, func(context.Context, struct{}) (Limits, error) { return *k.configured.Load(), nil })
	return k
}

// Configure replaces the node's own settings.
func (k *Manager) Configure(configured Limits) { k.configured.Store(&configured) }

// Limit returns the value in force. Unless IsKnown is true, it may be too low.
func (k *Manager) Limit(key Key) int64 {
	stored, _ := k.read()
	return max(stored.Limits[key], (*k.configured.Load())[key])
}

// Period is Limit for a duration.
func (k *Manager) Period(key Key) time.Duration { return time.Duration(k.Limit(key)) }

// IsKnown reports whether the node knows the cluster's limits. Until then it must delete nothing for its age.
func (k *Manager) IsKnown() bool {
	if !k.synced.Load() {
		return false
	}
	stored, _ := k.read()
	return len(stored.Limits) > 0
}

// read returns the stored record, which the caller must not modify, and the number of its item.
func (k *Manager) read() (record, uint64) {
	item := k.o.Node.Map().NewestItem(itemName)
	k.mu.Lock()
	defer k.mu.Unlock()
	if item.Number != k.itemNumber {
		k.itemNumber = item.Number
		k.stored = record{}
		_ = json.Unmarshal([]byte(item.Label), &k.stored) // an unreadable record is replaced like a missing one
	}
	return k.stored, k.itemNumber
}

// Run keeps the stored limits up to date until ctx ends. On a restored node, it must start after the backup's items
// have been stored.
func (k *Manager) Run(ctx context.Context) error {
	for k.o.SyncMap(ctx) != nil {
		if ctx.Err() != nil {
			return nil
		}
	}
	k.synced.Store(true)
	for {
		if err := k.update(ctx); err != nil {
			k.o.Log.Debug("failed to update the cluster's retention limits; retrying", "error", err)
		}
		select {
		case <-time.After(timeutil.UntilAlignedTick(updateInterval)):
		case <-ctx.Done():
			return nil
		}
	}
}

// update stores a new record if one is due. Only a node whose settings would change the record asks the others.
func (k *Manager) update(ctx context.Context) error {
	configured := *k.configured.Load() // before the sync state, so that settings on trial never count as confirmed
	syncState := k.o.SyncState()
	m := k.o.Node.Map()
	self, _ := m.Member(k.o.Name)
	before, itemNumber := k.read()
	if self.Witness || (itemNumber == 0 && syncState == OutOfSync) {
		return nil
	}
	now, clockTrusted := k.o.Now()
	if localResult, _ := before.advance(k.o.Node.ClusterID(), configured, now); localResult.equal(before) {
		return nil
	}
	configured, allResponded := k.highestConfiguredLimits(ctx, m, configured)
	next, changes := before.advance(k.o.Node.ClusterID(), configured, now)
	// A reduction needs a trusted clock, and settings that were pushed or that all full nodes have reported.
	mayReduce := clockTrusted && (syncState == ManagedByPush || (syncState == ManagedByFile && allResponded))
	if !mayReduce && itemNumber != 0 {
		next = before
		next.Limits = before.Limits.raisedTo(configured)
		changes = nil
	}
	if next.equal(before) {
		return nil
	}
	return k.store(ctx, next, itemNumber, changes)
}

// highestConfiguredLimits queries the full nodes for their configured limits, and returns the highest value of each
// among the responses and configured, this node's own. allResponded is false if any node did not respond.
func (k *Manager) highestConfiguredLimits(ctx context.Context, m control.Map, configured Limits) (highest Limits, allResponded bool) {
	var fullNodes []string
	for _, member := range m.Members {
		if !member.Witness {
			fullNodes = append(fullNodes, member.Name)
		}
	}
	responses := rpc.Responses(methodConfiguredLimits.CallAll(ctx, k.o.Call, fullNodes, callTimeout, struct{}{}))
	for _, limits := range responses {
		configured = configured.raisedTo(limits)
	}
	return configured, len(responses) == len(fullNodes)
}

// store replaces the item with the given number. It audits the changes first, so that a crash cannot hide one; a
// failure may therefore repeat a record.
func (k *Manager) store(ctx context.Context, next record, number uint64, changes []Change) error {
	label, err := json.Marshal(next)
	if err != nil {
		return fmt.Errorf("cannot encode the limits: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := k.o.SyncMap(ctx); err != nil {
		return err
	}
	if _, newest := k.read(); newest != number {
		return control.ErrVersionConflict
	}
	for _, change := range changes {
		k.o.Log.Warn(change.Action, "key", change.Key, "details", change.Details)
		k.o.Audit(change)
	}
	return k.o.Node.StoreItem(ctx, control.Item{Name: itemName, Label: string(label), By: k.o.Name}, nil, number, 1)
}
