package peers

import "time"

// Office is the former name of LeaderStatus.
//
// Deprecated: Use [LeaderStatus].
type Office = LeaderStatus

// SomeTake is the former name of AnyCanLead.
//
// Deprecated: Use [Peers.AnyCanLead].
func (p *Peers) SomeTake() bool { return p.AnyCanLead() }

// Syncs is the former name of SyncLatencies.
//
// Deprecated: Use [Peers.SyncLatencies].
func (p *Peers) Syncs() (all []time.Duration) { return p.SyncLatencies() }
