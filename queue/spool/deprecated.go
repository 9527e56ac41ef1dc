package spool

// Memory is the former name of MaxMemoryBytes.
//
// Deprecated: Use [MaxMemoryBytes].
const Memory = MaxMemoryBytes

// Room is the former name of Pool.
//
// Deprecated: Use [Pool].
type Room = Pool

// NewRoom is the former name of NewPool.
//
// Deprecated: Use [NewPool].
func NewRoom(dir string) *Pool { return NewPool(dir) }
