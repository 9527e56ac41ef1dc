package state

// Version identifies one state of a shard, so that periodic work can skip a queue that has not changed. The zero value
// is an unknown state.
type Version struct{ appliedIndex uint64 }

// VersionedReader is a Reader that knows its position in the log.
type VersionedReader interface {
	// AppliedIndex returns the index of the last entry that the reader reflects.
	AppliedIndex() uint64
	// LastChange returns an index after which no entry has changed the messages of a period.
	LastChange(Period) uint64
}

// VersionOf returns the version of a VersionedReader, and otherwise the zero value.
func VersionOf(r Reader) Version {
	if versioned, ok := r.(VersionedReader); ok {
		return Version{versioned.AppliedIndex()}
	}
	return Version{}
}

// IsSame reports whether two versions are known to be the same state.
func (v Version) IsSame(other Version) bool { return v.appliedIndex != 0 && v == other }

// Covers reports whether the messages of a period are known to be the same in r as in this version.
func (v Version) Covers(r Reader, p Period) bool {
	versioned, ok := r.(VersionedReader)
	if !ok || v.appliedIndex == 0 {
		return false
	}
	applied := versioned.AppliedIndex()
	return applied == v.appliedIndex || versioned.LastChange(p) <= min(applied, v.appliedIndex)
}
