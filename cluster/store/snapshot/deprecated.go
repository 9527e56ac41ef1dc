package snapshot

import "github.com/hashicorp/raft"

// Label is the former name of Metadata.
//
// Deprecated: Use [Metadata].
type Label = Metadata

// Found is the former name of Bootstrap.
//
// Deprecated: Use [Store.Bootstrap].
func (s *Store) Found(index, term uint64, members raft.Configuration, lineage [16]byte) error {
	return s.Bootstrap(index, term, members, lineage)
}
