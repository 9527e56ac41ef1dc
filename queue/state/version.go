package state

// Version identifies one state of a shard, so that periodic work can skip a queue that has not changed. The zero value
// is an unknown state.
type Version struct{ appliedIndex uint64 }

// VersionOf returns the version of a Reader that has an AppliedIndex method, and otherwise the zero value.
func VersionOf(r Reader) Version {
	if indexed, ok := r.(interface{ AppliedIndex() uint64 }); ok {
		return Version{indexed.AppliedIndex()}
	}
	return Version{}
}

// IsSame reports whether two versions are known to be the same state.
func (v Version) IsSame(other Version) bool { return v.appliedIndex != 0 && v == other }
