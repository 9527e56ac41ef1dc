package sorting

// Ended is the former name of Unrouted.
//
// Deprecated: Use [Unrouted].
type Ended = Unrouted
