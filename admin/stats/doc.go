// Package stats counts mail per minute and per hour for charts and top lists: for the whole cluster, and by domain,
// host, client, login, sender and application.
//
// Accepted, delivered and failed mail is counted from state.Change, like the monthly report, but at the time of each
// change. A change may retract an earlier one, so the counts of a single minute can be negative. Queries never
// return such counts.
//
// A bucket holds the counts of one source for one minute. A source is the records that a shard applied, the length
// of a shard's queue, or the rejections of one process. All replicas of a shard count the same records, so two
// versions of a bucket are never added: the one with the greater weight is more complete and replaces the other.
// Nodes copy buckets from each other, so losing a node loses no bucket that was copied. The minutes of each hour are
// summed into an hourly bucket.
//
// For the last 15 minutes, the totals of all mail are also counted per second, in memory.
//
// The mail of declared applications is also counted for the metrics, by the leader of each shard.
//
// None of this is part of the replicated state, and mail never waits for it. A Collector is safe for concurrent use.
//
// A ClientTally separately summarizes accepted mail by the client that sent it. It belongs to one goroutine, and its
// size is limited whatever the clients send.
package stats
