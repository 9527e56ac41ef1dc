package harness

import "fmt"

// ClusterStatus is the output of "cluster status --json".
type ClusterStatus struct {
	Nodes []struct {
		Name    string `json:"name"`
		Address string `json:"address"`
		Alive   bool   `json:"alive"`
		Leads   []int  `json:"leads"`
	} `json:"nodes"`
	Shards []ShardStatus `json:"shards"`
	// Control is the Raft group that stores the cluster map.
	Control ShardStatus `json:"control"`
}

// IsLeadershipBalanced reports whether every shard has a leader and no node leads more than its share, given the number
// of nodes.
func (s ClusterStatus) IsLeadershipBalanced(nodes int) bool {
	leaderships := map[string]int{}
	maxPerNode := (len(s.Shards) + nodes - 1) / nodes
	for _, shard := range s.Shards {
		leaderships[shard.Leader]++
		if shard.Leader == "" || leaderships[shard.Leader] > maxPerNode {
			return false
		}
	}
	return len(s.Shards) > 0
}

// ShardStatus is a shard's status as seen by the queried node.
type ShardStatus struct {
	ID      int    `json:"id"`
	Leader  string `json:"leader"`
	Term    uint64 `json:"term"`
	Commit  uint64 `json:"commit"`
	Applied uint64 `json:"applied"`
	// Queued is the number of queued messages.
	Queued   int `json:"queued"`
	Replicas []struct {
		Node    string `json:"node"`
		Applied uint64 `json:"applied"`
		Voter   bool   `json:"voter"`
	} `json:"replicas"`
	// Wanted lists the nodes that should have replicas.
	Wanted []string `json:"wanted"`
	// Stopped is the reason why the queried node's replica stopped, if it did.
	Stopped string `json:"stopped"`
}

// DescribeInstability describes the first way in which the cluster is not yet stable, or returns "". Stable means that it
// has the given number of members, all alive, and that every shard has a leader, min(members, replicas) voters
// and no membership change in progress.
func (s ClusterStatus) DescribeInstability(members, replicas int) string {
	if len(s.Nodes) != members {
		return fmt.Sprintf("%d members, expected %d", len(s.Nodes), members)
	}
	if len(s.Shards) == 0 {
		return "no shards"
	}
	for _, n := range s.Nodes {
		if !n.Alive {
			return n.Name + " is not alive"
		}
	}
	for _, shard := range s.Shards {
		if missing := shard.describeInstability(min(members, replicas)); missing != "" {
			return fmt.Sprintf("shard %d: %s", shard.ID, missing)
		}
	}
	return ""
}

// describeInstability describes why the shard is not stable with the given number of replicas, or returns "".
func (s ShardStatus) describeInstability(replicas int) string {
	voters := 0
	for _, r := range s.Replicas {
		if r.Voter {
			voters++
		}
	}
	switch {
	case s.Leader == "":
		return "no leader"
	case s.Stopped != "":
		return s.Stopped
	case voters != replicas || len(s.Replicas) != replicas || len(s.Wanted) != replicas:
		return fmt.Sprintf("%d voters of %d replicas, wanted %d", voters, len(s.Replicas), len(s.Wanted))
	}
	return ""
}

// DescribeLag describes a replica on node that has not applied everything committed in earlier. It returns "" if there
// is none.
func (s ClusterStatus) DescribeLag(earlier ClusterStatus, node string) string {
	committed := map[int]uint64{}
	for _, shard := range earlier.Shards {
		committed[shard.ID] = shard.Commit
	}
	for _, shard := range s.Shards {
		for _, r := range shard.Replicas {
			if r.Node == node && r.Applied < committed[shard.ID] {
				return fmt.Sprintf("shard %d: entry %d of %d", shard.ID, r.Applied, committed[shard.ID])
			}
		}
	}
	return ""
}

// CountReplicas counts the node's voting and non-voting replicas.
func (s ClusterStatus) CountReplicas(node string) (voters, nonVoters int) {
	for _, shard := range s.Shards {
		for _, r := range shard.Replicas {
			if r.Node != node {
				continue
			}
			if r.Voter {
				voters++
			} else {
				nonVoters++
			}
		}
	}
	return voters, nonVoters
}

// QueueCount is the output of "queue count --json".
type QueueCount struct {
	Total    int `json:"total"`
	Due      int `json:"due"`
	Deferred int `json:"deferred"`
	Held     int `json:"held"`
	InFlight int `json:"in_flight"`
	// Stale lists the shards whose leader could not be queried.
	Stale []int `json:"stale"`
}

// Digest is the output of "cluster digest --json".
type Digest struct {
	Shards []ShardDigest `json:"shards"`
}

// ShardDigest holds the digests of a shard's replicas at one log index.
type ShardDigest struct {
	ID       int `json:"id"`
	Replicas []struct {
		Node    string `json:"node"`
		Applied uint64 `json:"applied"`
		Chain   string `json:"chain"`
		SHA256  string `json:"sha256"`
		// Error explains why a replica did not respond.
		Error string `json:"error"`
	} `json:"replicas"`
}

// Unanswered describes the replicas that did not respond.
func (d Digest) Unanswered() []string {
	var out []string
	for _, s := range d.Shards {
		for _, r := range s.Replicas {
			if r.Error != "" {
				out = append(out, fmt.Sprintf("shard %d on %s: %s", s.ID, r.Node, r.Error))
			}
		}
	}
	return out
}

// Differences counts the responding replicas that differ from the first responding replica of their shard.
func (d Digest) Differences() int {
	n := 0
	for _, s := range d.Shards {
		first := -1
		for i, r := range s.Replicas {
			if r.Error != "" {
				continue
			}
			if first < 0 {
				first = i
			} else {
				f := s.Replicas[first]
				if r.Applied != f.Applied || r.Chain != f.Chain || r.SHA256 != f.SHA256 {
					n++
				}
			}
		}
	}
	return n
}
