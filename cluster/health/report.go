package health

import (
	"slices"

	"quorumta/internal/encryption"
)

// Report is the status that a node sends to the other members. Its JSON may gain fields, but no field may
// change its meaning.
type Report struct {
	Boot             uint64 `json:"boot"`
	Incarnation      string `json:"incarnation"`
	Version          string `json:"version"`
	MaxFormatVersion int    `json:"level"`
	FreeBytes        uint64 `json:"free"`
	SlowDisk         bool   `json:"slow"`
	// LowOnDisk is set if the node has less than its minimum free space, and so avoids leadership.
	LowOnDisk bool `json:"low,omitempty"`
	// NearlyLowOnDisk is set if its free space is less than a quarter above that minimum.
	NearlyLowOnDisk bool `json:"nearly_low,omitempty"`
	// SyncMicros is the fsync latency of its log in microseconds, or 0 if unknown. SlowerThanPeers is set if that is
	// much higher than on other nodes, in which case it avoids leadership.
	SyncMicros      int64 `json:"sync_us,omitempty"`
	SlowerThanPeers bool  `json:"slower,omitempty"`
	Draining        bool  `json:"draining"`
	// AcceptsMail is set while the node may accept mail from clients. It must stop before it leaves the cluster.
	AcceptsMail bool `json:"serves,omitempty"`
	// Witness is set if the node is a witness, which leads no shard.
	Witness bool `json:"witness,omitempty"`
	// Keys lists the encryption keys that the node has, oldest first. LacksKeys is set if it lacks one that a leader
	// needs, and so avoids leadership. KeyUse is nil if encryption is off or the node has not checked recently.
	Keys      []encryption.KeyID `json:"keys,omitempty"`
	LacksKeys bool               `json:"keyless,omitempty"`
	KeyUse    *KeyUse            `json:"key_use,omitempty"`
	// MemoryKeys lists those of Keys that the node would lose in a restart.
	MemoryKeys []encryption.KeyID `json:"memory_keys,omitempty"`
	// SharedSettings holds the settings that must be the same on all members, by configuration key.
	SharedSettings map[string]string `json:"alike,omitempty"`
	// MapVersion is the version of the node's newest cluster map.
	MapVersion uint64                   `json:"map"`
	Shards     map[uint16]ReplicaReport `json:"shards"`
}

// ReplicaReport is the status that a node reports for its replica of a shard.
type ReplicaReport struct {
	Term     uint64 `json:"term"`
	Commit   uint64 `json:"commit,omitempty"`
	Applied  uint64 `json:"applied"`
	IsLeader bool   `json:"leads"`
	// HeartbeatMS is the heartbeat timeout in milliseconds.
	HeartbeatMS int64 `json:"heartbeat_ms,omitempty"`
	Stopped     bool  `json:"stopped"`
	// PoisonIndex is the index of the entry that stopped the replica by panicking, or 0.
	PoisonIndex uint64 `json:"poison,omitempty"`
	// SealedVersion is the version of the cluster map that sealed the shard. It confirms that none of the node's
	// proposals is still in flight, and that the seal survives a restart.
	SealedVersion uint64 `json:"sealed,omitempty"`
	// Blank is set if the shard is assigned to the node, which has no data for it yet.
	Blank bool `json:"blank,omitempty"`
	// Lost is set if the replica is damaged and waiting to be rebuilt.
	Lost bool `json:"lost,omitempty"`
	// StrandedVoters lists the Raft IDs of voters that need entries that this witness has discarded.
	StrandedVoters []string `json:"lacking,omitempty"`
	// Checksum covers the data that nodes without a replica cache. Only a leader reports it.
	Checksum uint64 `json:"checksum,omitempty"`
	// Leadership is set while the node is the shard's active leader.
	Leadership *LeaderStatus `json:"office,omitempty"`
}

// LeaderStatus is the additional status that a shard's active leader reports.
type LeaderStatus struct {
	// Voters and Nonvoters are the Raft IDs of the voters and non-voters. Settled is set if no configuration
	// change is pending.
	Voters    []string `json:"voters"`
	Nonvoters []string `json:"others,omitempty"`
	Settled   bool     `json:"settled"`
	// Empty is set if the shard is retiring and holds no data.
	Empty bool `json:"empty,omitempty"`
	// SealedVersion is the version of the cluster map that sealed the shard. It is set once the shard was found empty
	// after every replica had confirmed the seal, so that nothing can be added any more.
	SealedVersion uint64 `json:"ended,omitempty"`
	// OneZone is set if the shard accepts no new mail because it would be stored in only one zone.
	OneZone bool `json:"one_zone,omitempty"`
}

// LedShards returns the shards of which the node is the active leader, in ascending order and without the control
// group.
func (r Report) LedShards() []uint16 {
	var leaderships []uint16
	for shard, at := range r.Shards {
		if at.IsLeader && shard != 0 {
			leaderships = append(leaderships, shard)
		}
	}
	slices.Sort(leaderships)
	return leaderships
}
