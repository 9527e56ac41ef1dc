package health

import (
	"slices"

	"quorumta/cluster/control"
	"quorumta/internal/encryption"
)

// EncryptionStatus is the status of the cluster's encryption keys.
type EncryptionStatus struct {
	// Active is the key for new data, or 0 if encryption is off.
	Active encryption.KeyID
	// Next is a key that some node lists last and that is not active yet, or 0. Obstacle says why, if there is a
	// lasting reason.
	Next     encryption.KeyID
	Obstacle string
	// Keys lists the keys that the cluster's data may use, and Unused those that only nodes still have.
	Keys   []KeyStatus
	Unused []encryption.KeyID
	// ReadOnly lists the former keys that some node lists last, as if they were to become active.
	ReadOnly []encryption.KeyID
	// Unencrypted counts the stored messages and the secrets from before encryption was turned on.
	Unencrypted KeyStatus
	// Partial is set if some shard has no leader that reports its counts.
	Partial bool
}

// KeyStatus is the status of one encryption key.
type KeyStatus struct {
	control.Key
	Messages, Secrets uint64
	// Logs names the members whose logs may still use the key, including those that do not respond. Missing names
	// the live full members that lack it.
	Logs, Missing []string
	// MemoryOnly names the members that would lose it in a restart.
	MemoryOnly []string
}

// SummarizeKeyReports summarizes what the live members report about encryption keys. reports is keyed by name.
func SummarizeKeyReports(m control.Map, reports map[string]Report) control.KeyReports {
	f := control.KeyReports{ByMember: map[string][]encryption.KeyID{}, ShardsKnown: true, MembersKnown: true}
	for _, x := range m.Members {
		r, alive := reports[x.Name]
		if alive && !x.Witness {
			f.ByMember[x.Name] = r.Keys
		}
		if r.KeyUse == nil {
			f.MembersKnown = false
			f.ShardsKnown = f.ShardsKnown && (!alive || x.Witness)
			continue
		}
		f.MembersKnown = f.MembersKnown && r.KeyUse.MapVersion >= m.Version
		f.Writing = append(f.Writing, r.KeyUse.Writing...)
		f.Logged = append(f.Logged, r.KeyUse.Logged...)
	}
	for _, s := range m.Shards {
		counts, known := leaderKeyCounts(s.ID, reports)
		f.Stored = append(f.Stored, counts.IDs()...)
		f.ShardsKnown = f.ShardsKnown && known
	}
	slices.Sort(f.Stored)
	return f
}

// leaderKeyCounts returns the counts that the shard's newest leader reports.
func leaderKeyCounts(shard control.ShardID, reports map[string]Report) (counts KeyCounts, known bool) {
	var term uint64
	for _, r := range reports {
		if replica := r.Shards[shard]; r.KeyUse != nil && replica.IsLeader && replica.Term >= term {
			term = replica.Term
			counts, known = r.KeyUse.LedShards[shard]
		}
	}
	return counts, known
}

// NewEncryptionStatus returns the status of the keys, given the reports of the live members by name.
func NewEncryptionStatus(m control.Map, reports map[string]Report) EncryptionStatus {
	e := EncryptionStatus{Active: m.ActiveKey}
	keysByMember := SummarizeKeyReports(m, reports).ByMember
	var err error
	e.Next, err = m.NextKey(keysByMember)
	if err != nil {
		e.Obstacle = err.Error()
	}
	if !m.Encrypted() {
		return e
	}
	for _, k := range m.Keys {
		e.Keys = append(e.Keys, newKeyStatus(k, m, reports))
	}
	e.Unencrypted = countKeyUses(0, m, reports)
	e.Partial = slices.ContainsFunc(m.Shards, func(s control.Shard) bool {
		_, known := leaderKeyCounts(s.ID, reports)
		return !known
	})
	former := m.FormerKeys()
	for _, ids := range keysByMember {
		for i, id := range ids {
			isFormer := slices.Contains(former, id)
			if isFormer && i == len(ids)-1 {
				e.ReadOnly = append(e.ReadOnly, id)
			}
			// An unknown key that comes after the active one is meant for the future.
			isOld := isFormer || i < slices.Index(ids, m.ActiveKey)
			if isOld && id != e.Next && !slices.ContainsFunc(m.Keys, func(k control.Key) bool { return k.ID == id }) {
				e.Unused = append(e.Unused, id)
			}
		}
	}
	slices.Sort(e.ReadOnly)
	e.ReadOnly = slices.Compact(e.ReadOnly)
	slices.Sort(e.Unused)
	e.Unused = slices.Compact(e.Unused)
	return e
}

// newKeyStatus returns the status of a key that is on the map.
func newKeyStatus(k control.Key, m control.Map, reports map[string]Report) KeyStatus {
	out := countKeyUses(k.ID, m, reports)
	out.Key = k
	for _, x := range m.Members {
		r, alive := reports[x.Name]
		if r.KeyUse == nil || slices.Contains(r.KeyUse.Logged, k.ID) {
			out.Logs = append(out.Logs, x.Name)
		}
		if alive && !x.Witness && !slices.Contains(r.Keys, k.ID) {
			out.Missing = append(out.Missing, x.Name)
		}
		if slices.Contains(r.MemoryKeys, k.ID) {
			out.MemoryOnly = append(out.MemoryOnly, x.Name)
		}
	}
	return out
}

// countKeyUses returns a KeyStatus that has only the counts of messages and secrets.
func countKeyUses(id encryption.KeyID, m control.Map, reports map[string]Report) (k KeyStatus) {
	for _, s := range m.Shards {
		counts, _ := leaderKeyCounts(s.ID, reports)
		k.Messages += counts.Messages[id]
		k.Secrets += counts.Secrets[id]
	}
	for _, x := range m.Items {
		if x.Key == id && !x.Empty() {
			k.Secrets++
		}
	}
	return k
}
