package identity

import (
	"maps"
	"slices"
)

// Stage is the lifecycle stage of a node's replica of a shard.
type Stage string

const (
	// StageNone means that the node has never had a replica.
	StageNone Stage = ""
	// StageBootstrapping means that the node is writing the shard's initial configuration.
	StageBootstrapping Stage = "founding"
	// StageBlank means that the shard is assigned to the node, which has no data for it yet.
	StageBlank Stage = "blank"
	// StagePresent means that the node has a replica. If its data is missing, it has been lost.
	StagePresent Stage = "held"
	// StageDiverged means that the replica differed from a majority of the replicas, or from its leader. It is never
	// started again.
	StageDiverged Stage = "wrong"
	// StageDamaged means that the replica is unusable. It is deleted once it has been removed from the shard's
	// configuration, and then rebuilt.
	StageDamaged Stage = "damaged"
	// StageDropping means that the replica is being deleted.
	StageDropping Stage = "dropping"
	// StageDeleted means that the replica has been deleted. The node must not bootstrap the shard again.
	StageDeleted Stage = "gone"
)

// Stage returns the stage of the node's replica of the shard.
func (i *Identity) Stage(shard uint16) Stage {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id.Replicas[shard]
}

// Replicas returns the shards for which the node has or may have data, in ascending order.
func (i *Identity) Replicas() []uint16 {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(i.id.Replicas)), func(shard uint16) bool {
		return i.id.Replicas[shard] == StageDeleted
	})
}

// SetStage durably records the stage of the given shards.
func (i *Identity) SetStage(stage Stage, shards ...uint16) error {
	return i.update(func(id *record) bool {
		old := maps.Clone(id.Replicas)
		for _, shard := range shards {
			id.Replicas[shard] = stage
		}
		return !maps.Equal(old, id.Replicas)
	})
}
