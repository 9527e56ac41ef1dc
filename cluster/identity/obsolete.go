package identity

// Cause is the reason why a data directory is obsolete. The values are stored, and must never change.
type Cause string

const (
	// Removed means that the node has left the cluster.
	Removed Cause = "removed"
	// Replaced means that another incarnation has joined under the node's name.
	Replaced Cause = "replaced"
	// Cloned means that the directory is a copy of that of a running member.
	Cloned Cause = "cloned"
	// SecondCluster means that the node bootstrapped a cluster from the files of an existing one.
	SecondCluster Cause = "second_cluster"
	// RolledBack means that the directory has returned to a time when the node needed no other vote.
	RolledBack Cause = "rolled_back"
	// Superseded means that a disaster recovery on another member has replaced the cluster.
	Superseded Cause = "superseded"
)

// Obsolescence records why a data directory must not be used by a node again. The zero value means that it may.
type Obsolescence struct {
	Cause Cause `json:"cause"`
	// By is the new incarnation for Replaced, is empty for Removed, and otherwise names the member that had the
	// evidence.
	By string `json:"by,omitempty"`
}

// Obsolete returns what MarkObsolete recorded. An obsolete directory can still be opened and read.
func (i *Identity) Obsolete() Obsolescence {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id.obsolescence()
}

// MarkObsolete durably records that the directory is obsolete. An earlier reason is kept.
func (i *Identity) MarkObsolete(o Obsolescence) error {
	return i.update(func(id *record) bool {
		if id.obsolescence().Cause != "" {
			return false
		}
		id.Obsolete = o
		return true
	})
}

// obsolescence returns Obsolete, or its equivalent in a file that an older version wrote.
func (r *record) obsolescence() Obsolescence {
	if r.Obsolete.Cause == "" && r.DuplicateOf != "" {
		return Obsolescence{SecondCluster, r.DuplicateOf}
	}
	return r.Obsolete
}
