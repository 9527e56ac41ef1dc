// Package statedb is the state database layer: it stores the shards' states as rows in Pebble, and large values
// in bulk files next to it.
//
// A large value is stored only once. The log appends the data of large entries to the bulk files (Files), and
// a state row that is a slice of such an entry refers to that slice. Concurrent appends share a sync. A Ref
// holds a value's location and checksum, which reveals both damage and values torn by a power failure.
//
// Values are never overwritten, and a file is removed as a whole. Values that are still live at that point
// move into their rows first (DB.Inline). To find them, each state lists the keys of the rows that refer to
// a file:
//
//	+-------+------+---------+
//	| large | file | applied |    value: each key, preceded by its length as a uvarint
//	| 5     | 8 BE | 8 BE    |
//	+-------+------+---------+
package statedb
