package checkpoint

import "github.com/hashicorp/raft"

// Note is the former name of Record.
//
// Deprecated: Use [Digests.Record].
func (ds *Digests) Note(checkpoint []byte, index uint64, chain [32]byte, open func() View) {
	ds.Record(checkpoint, index, chain, open)
}

// In is the former name of FromEntry.
//
// Deprecated: Use [FromEntry].
func In(l *raft.Log) (checkpoint []byte, ok bool) { return FromEntry(l) }
