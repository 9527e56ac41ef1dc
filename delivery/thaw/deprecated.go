package thaw

// Office is the former name of Leader.
//
// Deprecated: Use [Leader].
type Office = Leader
