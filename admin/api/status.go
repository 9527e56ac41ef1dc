package api

// Status is the response to "cluster status".
type Status struct {
	// MapVersion is the version of the responding node's cluster map.
	MapVersion uint64  `json:"map"`
	Nodes      []Node  `json:"nodes"`
	Shards     []Shard `json:"shards"`
	// Control is the Raft group, with ID 0, that stores the cluster map. Mail does not depend on it.
	Control Shard `json:"control"`
	// ReplicaCount is the number of replicas per shard, given enough members.
	ReplicaCount int `json:"replica_count,omitempty"`
	// Alerts lists the alerts of all nodes, critical ones first.
	Alerts []Alert `json:"alarms"`
	// Problems has one entry for each problem behind those alerts, followed by the notices.
	Problems []Alert `json:"problems,omitempty"`
	// ProblemsUnknown means that the responding node lacks the problems of a running node.
	ProblemsUnknown bool `json:"problems_unknown,omitempty"`
	// Starting means that the responding node may not have reached the others yet.
	Starting bool `json:"starting,omitempty"`
	// Restored counts the messages from a backup that await release, in the shards that the responding node has.
	Restored uint64 `json:"restored,omitempty"`
	// Configurations lists the retained pushed configurations, newest last.
	Configurations []StoredConfiguration `json:"configurations,omitempty"`
	// Unconfirmed is the push that awaits confirmation, or the last push if it was rolled back.
	Unconfirmed *UnconfirmedPush `json:"unconfirmed,omitempty"`
	// Suspensions and Reroutes list those of operators. SuspendedHops holds the keys of the suspended next hops for
	// which a router has no other upstream.
	Suspensions   []SiteSuspension `json:"suspensions,omitempty"`
	Reroutes      []Reroute        `json:"reroutes,omitempty"`
	SuspendedHops []string         `json:"suspended_next_hops,omitempty"`
	// Reservation is present while a node is reserved for a restart.
	Reservation *Reservation `json:"reservation,omitempty"`
	// CanReserve is false if the responding node is the only member, or runs a version without reservations.
	CanReserve bool `json:"can_reserve,omitempty"`
	// Waiting is present while mail is suspended or a destination has a problem.
	Waiting *WaitingMail `json:"waiting,omitempty"`
	// Zones lists the zones that members report.
	Zones []Zone `json:"zones,omitempty"`
	// Differences lists the settings that must be the same on all members but are not.
	Differences []SettingDifference `json:"differences,omitempty"`
	// Outdated means that the nodes' files have replaced the latest pushed configuration.
	Outdated bool `json:"outdated,omitempty"`
	// Drift is the result of comparing the nodes' local files.
	Drift *Drift `json:"drift,omitempty"`
	// Encryption is nil if encryption is off and no node has a key.
	Encryption *Encryption `json:"encryption,omitempty"`
	// FloatingAddresses lists the addresses that keepalived keeps on the nodes.
	FloatingAddresses []FloatingAddress `json:"floating_addresses,omitempty"`
}

// SettingDifference is a configuration key and the nodes that have each of its values.
type SettingDifference struct {
	Setting string              `json:"setting"`
	Nodes   map[string][]string `json:"nodes"`
	// Text is the same in readable form: "zones (n1, n2), majority (n3)".
	Text string `json:"text"`
}

// Node is a member as seen by the responding node.
type Node struct {
	Name     string   `json:"name"`
	Address  string   `json:"address"`
	Alive    bool     `json:"alive"`
	LeaderOf []uint16 `json:"leads"`
	Version  string   `json:"version,omitempty"`

	// These fields describe the state of a member's data disk.
	FreeBytes uint64 `json:"free_disk,omitempty"`
	// LowDisk means that free space is below free_disk. SlowDisk means that the disk is stalled or much slower
	// than the others. Either way the node leads no shards.
	LowDisk  bool `json:"low_disk,omitempty"`
	SlowDisk bool `json:"slow_disk,omitempty"`

	Draining bool `json:"draining,omitempty"`
	// Incarnation is part of its Raft ID, and FormatVersion the newest format version that it supports.
	Incarnation   string `json:"incarnation,omitempty"`
	FormatVersion int    `json:"level,omitempty"`
	// Refusal explains that the responding node refuses it, because its binary is too old.
	Refusal string `json:"refusal,omitempty"`
	// Leaving means that it has been removed and its replicas are being moved.
	Leaving bool `json:"leaving,omitempty"`
	// Cordoned means that it leads and delivers only for shards that have no other candidate.
	Cordoned bool `json:"cordoned,omitempty"`
	// Zone is its zone, or "" if it has none.
	Zone string `json:"zone,omitempty"`
	// Witness means that it votes and stores recent log entries but holds no queue. LaggingMembers lists the members
	// that need entries which its logs no longer have.
	Witness        bool     `json:"witness,omitempty"`
	LaggingMembers []string `json:"lacking,omitempty"`
	// StoppedShards lists the shards whose replicas on it have stopped, with 0 for the control group.
	StoppedShards []uint16 `json:"stopped_shards,omitempty"`
	// Own is empty if the member did not respond.
	LocalStatus
}

// Shard is a shard as seen by the responding node.
type Shard struct {
	ID       uint16    `json:"id"`
	Leader   string    `json:"leader"`
	Term     uint64    `json:"term"`
	Commit   uint64    `json:"commit"`
	Applied  uint64    `json:"applied"`
	Replicas []Replica `json:"replicas"`
	// AssignedNodes lists the nodes to which the cluster map assigns replicas.
	AssignedNodes []string `json:"wanted"`
	// Retiring means that it accepts no new mail and will be removed once it is empty.
	Retiring bool `json:"retiring,omitempty"`
	// HeartbeatMS is the heartbeat timeout, after which replicas elect a new leader, or 0 if it is unknown.
	HeartbeatMS int64 `json:"heartbeat_ms,omitempty"`
	// Queued is the number of queued messages, from the local replica if there is one.
	Queued uint64 `json:"queued"`
	// QueuedUnknown means that this node's replica has stopped or no replica reported its queue size, so Queued is 0.
	QueuedUnknown bool `json:"queued_unknown,omitempty"`
	// StopReason says why this node's replica stopped.
	StopReason string `json:"stopped,omitempty"`
	// OneZone means that it accepts no new mail because no replica in another zone is up to date.
	OneZone bool `json:"one_zone,omitempty"`
}

// Replica is one member's replica as the shard's leader sees it.
type Replica struct {
	Node    string `json:"node"`
	Applied uint64 `json:"applied"`
	Voter   bool   `json:"voter"`
}
