package node

import (
	"cmp"
	"slices"

	"quorumta/admin/webui/auth"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
)

// sessionSigners returns the members that may sign web UI sessions. A restricted witness may not, because a session
// can have the admin role. The cluster map decides that, not the witness's own configuration.
func sessionSigners(nodes []health.NodeStatus, m control.Map) map[string]bool {
	signers := map[string]bool{}
	for _, n := range nodes {
		signers[n.Name] = !m.Restricted(n.Name)
	}
	return signers
}

// mergeSessionKeys returns the signers' keys among the local ones, which include those of unresponsive members, and
// those that members have sent. It ignores the whole response of any other member, which could name a false owner.
func mergeSessionKeys(local []auth.Key, responses map[string][]auth.Key, signers map[string]bool) []auth.Key {
	all := slices.Clone(local)
	for node, remote := range responses {
		if signers[node] {
			all = append(all, withOwner(remote, node)...)
		}
	}
	return keysOfSigners(signers, all)
}

// keysOfSigners removes the keys that do not belong to one of the signers.
func keysOfSigners(signers map[string]bool, keys []auth.Key) []auth.Key {
	return slices.DeleteFunc(keys, func(k auth.Key) bool { return !signers[k.Node] })
}

// withOwner returns a copy of keys in which those without a node belong to node.
func withOwner(keys []auth.Key, node string) []auth.Key {
	keys = slices.Clone(keys)
	for i := range keys {
		keys[i].Node = cmp.Or(keys[i].Node, node)
	}
	return keys
}
