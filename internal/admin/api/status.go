package api

// Status is the answer of "cluster status".
type Status struct {
	// Map is the version of the cluster's map that the asked node has.
	Map    uint64  `json:"map"`
	Nodes  []Node  `json:"nodes"`
	Shards []Shard `json:"shards"`
	// Control is the group that has the map, with the id 0. Mail does without
	// it.
	Control Shard `json:"control"`
	// Alarms are those of all nodes, the urgent ones first.
	Alarms []Alarm `json:"alarms"`
	// Configurations are those that were pushed and are kept, the newest last.
	Configurations []Pushed `json:"configurations,omitempty"`
	// Unconfirmed is the push that waits to be confirmed, or the last one if it was taken back.
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
	// Zones are where the members say that they are.
	Zones []Zone `json:"zones,omitempty"`
	// Differences are settings that all members have to have alike, and do not.
	Differences []Difference `json:"differences,omitempty"`
}

// Difference is a setting by its key in the configuration, and who has which value.
type Difference struct {
	Setting string              `json:"setting"`
	Nodes   map[string][]string `json:"nodes"`
	// Text says the same: "zones (n1, n2), majority (n3)".
	Text string `json:"text"`
}

// Node is a member as the asked node knows it.
type Node struct {
	Name    string   `json:"name"`
	Address string   `json:"address"`
	Alive   bool     `json:"alive"`
	Leads   []uint16 `json:"leads"`
	Version string   `json:"version,omitempty"`
	Disk
	Draining bool `json:"draining,omitempty"`
	// Incarnation is a part of its Raft id, Level the newest event level that it
	// knows.
	Incarnation string `json:"incarnation,omitempty"`
	Level       int    `json:"level,omitempty"`
	// Leaving: it was removed, and its replicas are moving away.
	Leaving bool `json:"leaving,omitempty"`
	// Zone is where it is; "" where it does not say.
	Zone string `json:"zone,omitempty"`
	// Witness: it votes, keeps the end of the logs and has no mail. Lacking are the members
	// that lack something which its logs have no more.
	Witness bool     `json:"witness,omitempty"`
	Lacking []string `json:"lacking,omitempty"`
	// Own is empty where the member did not answer.
	Own
}

// Disk is how the disk of a member's data is.
type Disk struct {
	Free uint64 `json:"free_disk,omitempty"`
	// Low: less is free than the node's free_disk. SlowDisk: the disk hangs, or is much slower
	// than those of the others. The node leads nothing then.
	Low      bool `json:"low_disk,omitempty"`
	SlowDisk bool `json:"slow_disk,omitempty"`
}

// Shard is a shard as the asked node knows it.
type Shard struct {
	ID       uint16    `json:"id"`
	Leader   string    `json:"leader"`
	Term     uint64    `json:"term"`
	Commit   uint64    `json:"commit"`
	Applied  uint64    `json:"applied"`
	Replicas []Replica `json:"replicas"`
	// Wanted are the nodes that are to have the replicas.
	Wanted []string `json:"wanted"`
	// Retiring: it takes no new mail, and goes when it holds none any more.
	Retiring bool `json:"retiring,omitempty"`
	// HeartbeatMS is for how long its replicas wait for a silent leader before they elect
	// another, in milliseconds; 0: not known.
	HeartbeatMS int64 `json:"heartbeat_ms,omitempty"`
	// Queued counts the open messages of this node's replica.
	Queued uint64 `json:"queued"`
	// Stopped says why this node's replica stopped.
	Stopped string `json:"stopped,omitempty"`
	// OneZone: it takes no new mail, since no replica in another zone keeps up.
	OneZone bool `json:"one_zone,omitempty"`
}

// Replica is one member's replica as the shard's leader sees it.
type Replica struct {
	Node    string `json:"node"`
	Applied uint64 `json:"applied"`
	Voter   bool   `json:"voter"`
}
