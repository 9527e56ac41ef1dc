package raftlog

// NoteCommitted is the former name of RecordCommitted.
//
// Deprecated: Use [Log.RecordCommitted].
func (l *Log) NoteCommitted(index, term uint64) { l.RecordCommitted(index, term) }

// Settle is the former name of AwaitAllSynced.
//
// Deprecated: Use [Log.AwaitAllSynced].
func (l *Log) Settle(stop <-chan struct{}) error { return l.AwaitAllSynced(stop) }
