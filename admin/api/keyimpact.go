package api

import (
	"fmt"
	"slices"
)

// KeyAdvice says how to make a node safe to stop that KeyLoss objects to.
const KeyAdvice = "add the key to the current keys in the key file or key manager and reload first"

// KeyLoss returns why stopping node could destroy the last copy of a needed encryption key, or "" if it could not.
// This applies even to a cluster's only node, and to one that is not ready.
func (s *Status) KeyLoss(node string) string {
	for _, k := range s.neededKeys() {
		keepsKey := func(n Node) bool {
			return n.Name != node && n.Alive && !n.Draining && !n.Leaving && !n.Witness && !slices.Contains(k.Missing, n.Name)
		}
		if slices.Contains(k.MemoryOnly, node) && !slices.ContainsFunc(s.Nodes, keepsKey) {
			return fmt.Sprintf("encryption key %s exists only in its memory, and the mail that the key encrypts would be lost", k.ID)
		}
	}
	return ""
}

// RestartWarnings returns a warning for each needed encryption key that node would lose in a restart.
func (s *Status) RestartWarnings(node string) (warnings []string) {
	for _, k := range s.neededKeys() {
		if slices.Contains(k.MemoryOnly, node) {
			warnings = append(warnings, fmt.Sprintf("%s has encryption key %s only in memory; add it to the node's key file or key manager, or the node may not accept mail after it restarts", node, k.ID))
		}
	}
	return warnings
}

// keyImpact is the part of StopImpact that concerns encryption keys. remaining holds the nodes that keep running. It
// returns "" unless stopping node would lose a key, or leave a shard without a caught-up voter that has the keys.
func (s *Status) keyImpact(node string, remaining map[string]bool) string {
	if reason := s.KeyLoss(node); reason != "" || !s.hasNeededKeys(node) {
		return reason
	}
	for _, shard := range s.Shards {
		var hasReplica, hasKeyless, hasSuccessor bool
		for _, r := range shard.Replicas {
			if r.Node == node {
				hasReplica = true
				continue
			}
			if !r.Voter || !remaining[r.Node] {
				continue
			}
			switch {
			case s.lacksNeededKey(r.Node):
				hasKeyless = true
			case s.hasNeededKeys(r.Node) && r.IsCaughtUp(&shard):
				hasSuccessor = true
			}
		}
		if hasReplica && hasKeyless && !hasSuccessor {
			return fmt.Sprintf("the remaining replicas of shard %d lack an encryption key", shard.ID)
		}
	}
	return ""
}

// neededKeys returns the keys that every full node must have.
func (s *Status) neededKeys() []EncryptionKey {
	if s.Encryption == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Encryption.Keys), func(k EncryptionKey) bool { return !k.Needed() })
}

// lacksNeededKey reports whether node is a live full node without some needed key.
func (s *Status) lacksNeededKey(node string) bool {
	return slices.ContainsFunc(s.neededKeys(), func(k EncryptionKey) bool { return slices.Contains(k.Missing, node) })
}

// hasNeededKeys reports whether node is a live full node with all needed keys.
func (s *Status) hasNeededKeys(node string) bool {
	return !s.lacksNeededKey(node) && slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Name == node && n.Alive && !n.Witness })
}
