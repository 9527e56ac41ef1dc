package journal

// Journal is the former name of LogStore.
//
// Deprecated: Use [LogStore].
type Journal = LogStore
