// Package index is a node-local inverted index of message histories, for the shards that the node has replicas
// of.
//
// It follows applied records and is not part of the replicated state: anything lost or never written is
// rebuilt from the history. When it cannot answer, searches scan the history. An Index is safe for concurrent
// use.
//
// Terms: a mark is the hash of a searchable value, a posting is a mark and the number of a message that has
// it, and a segment holds the postings of up to 32,768 messages in arrival order.
//
// Invariant: once a shard's history has been read completely, every message accepted since the first retained
// day has all its marks in the index, each in a segment of the day on which the mark arose or the message
// completed. A day's segments can therefore be deleted with its history. The few older messages are found by
// scanning the state.
package index
