package control

import "time"

// Administer is the former name of RoleAdmin.
//
// Deprecated: Use [RoleAdmin].
const Administer = RoleAdmin

// Look is the former name of RoleViewer.
//
// Deprecated: Use [RoleViewer].
const Look = RoleViewer

// MostItem is the former name of MaxItemBytes.
//
// Deprecated: Use [MaxItemBytes].
const MostItem = MaxItemBytes

// Operate is the former name of RoleOperator.
//
// Deprecated: Use [RoleOperator].
const Operate = RoleOperator

// Facts is the former name of ObservedState.
//
// Deprecated: Use [ObservedState].
type Facts = ObservedState

// KeyFacts is the former name of KeyReports.
//
// Deprecated: Use [KeyReports].
type KeyFacts = KeyReports

// Says is the former name of NeedsAnnouncement.
//
// Deprecated: Use [Map.NeedsAnnouncement].
func (m Map) Says(x Member) bool { return m.NeedsAnnouncement(x) }

// Count is the former name of SetShardCount.
//
// Deprecated: Use [Map.SetShardCount].
func (m Map) Count(shards int) ([]Event, error) { return m.SetShardCount(shards) }

// MayKeep is the former name of CheckItemsSupported.
//
// Deprecated: Use [Map.CheckItemsSupported].
func (m Map) MayKeep() error { return m.CheckItemsSupported() }

// Keep is the former name of StoreItem.
//
// Deprecated: Use [Map.StoreItem].
func (m Map) Keep(x Item, content []byte, before uint64, retain int, now time.Time) ([]Event, error) {
	return m.StoreItem(x, content, before, retain, now)
}

// Leads is the former name of PreferredLeaders.
//
// Deprecated: Use [Map.PreferredLeaders].
func (m Map) Leads() map[ShardID]string { return m.PreferredLeaders() }

// Crowded is the former name of ZoneImbalance.
//
// Deprecated: Use [Map.ZoneImbalance].
func (m Map) Crowded(raftIDs []string) (squares int) { return m.ZoneImbalance(raftIDs) }

// Found is the former name of Bootstrap.
//
// Deprecated: Use [Bootstrap].
func Found(members []Member, replication, shards int) Map {
	return Bootstrap(members, replication, shards)
}

// Founded is the former name of Bootstrapped.
//
// Deprecated: Use [Bootstrapped].
const Founded = Bootstrapped

// Kept is the former name of ItemStored.
//
// Deprecated: Use [ItemStored].
const Kept = ItemStored

// Counted is the former name of ShardCountSet.
//
// Deprecated: Use [ShardCountSet].
const Counted = ShardCountSet

// LimitedLevel is the former name of LimitedAccessVersion.
//
// Deprecated: Use [LimitedAccessVersion].
const LimitedLevel = LimitedAccessVersion

// ErrOvertaken is the former name of ErrVersionConflict.
//
// Deprecated: Use [ErrVersionConflict].
var ErrOvertaken = ErrVersionConflict

// ErrFounding is the former name of ErrBootstrapping.
//
// Deprecated: Use [ErrBootstrapping].
var ErrFounding = ErrBootstrapping
