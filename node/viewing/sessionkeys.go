package viewing

import (
	"cmp"
	"slices"

	"quorumta/cluster/control"
	"quorumta/cluster/survey"
	"quorumta/internal/admin/webui/access"
)

// sessionSigners returns the members that may sign web UI sessions. A restricted witness may not, because a session
// can have the admin role. The cluster map decides that, not the witness's own configuration.
func sessionSigners(nodes []survey.Node, m control.Map) map[string]bool {
	signers := map[string]bool{}
	for _, n := range nodes {
		signers[n.Name] = !m.Restricted(n.Name)
	}
	return signers
}

// mergeSessionKeys returns the signers' keys among the local ones, which include those of unresponsive members, and
// those that members have sent. It ignores the whole response of any other member, which could name a false owner.
func mergeSessionKeys(local []access.Key, responses map[string][]access.Key, signers map[string]bool) []access.Key {
	all := slices.Clone(local)
	for node, remote := range responses {
		if signers[node] {
			all = append(all, withOwner(remote, node)...)
		}
	}
	return keysOf(signers, all)
}

// keysOf removes the keys that do not belong to one of the signers.
func keysOf(signers map[string]bool, keys []access.Key) []access.Key {
	return slices.DeleteFunc(keys, func(k access.Key) bool { return !signers[k.Node] })
}

// withOwner returns a copy of keys in which those without a node belong to node.
func withOwner(keys []access.Key, node string) []access.Key {
	keys = slices.Clone(keys)
	for i := range keys {
		keys[i].Node = cmp.Or(keys[i].Node, node)
	}
	return keys
}
