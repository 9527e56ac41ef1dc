// Package rows keeps the states of shards as rows of their Pebble, and large values in
// files beside it.
//
// A large value is in a file beside the Pebbles, once: the log appends the data of its
// large entries to such files (Files), and the row of a state that is a piece of an
// entry refers to the piece. Values are synced together with what others append at that
// moment. A Ref says where a value is, and has its checksum: what power loss has left of
// a value that was not synced is told from a value, and so is damage.
//
// Values are never overwritten, and a file is removed as a whole. Values that are still live
// at that point move into their rows first (Rows.Inline). To find them, each state lists the
// keys of the rows that refer to a file:
//
//	+-------+------+---------+
//	| large | file | applied |    value: each key, with its length before it as uvarint
//	| 5     | 8 BE | 8 BE    |
//	+-------+------+---------+
package rows
