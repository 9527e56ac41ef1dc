package verify

// Memory is the former name of SharedCache.
//
// Deprecated: Use [SharedCache].
type Memory = SharedCache
