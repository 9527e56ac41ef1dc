// Package stats counts mail by the minute and by the hour: for the whole cluster, and by domain,
// host, client, login, sender and application. Charts and the lists of who sent most are read here.
//
// A sheet has the counts of one source for one minute. The sources are: what a shard has folded,
// the length of a shard's queue, and what one process has refused. All replicas of a shard count the
// same records, so two sheets of one source are never added: the one with the greater weight has
// seen more, and replaces the other. Nodes copy such sheets from each other. So each node has all
// of them, and none is lost with a node. The minutes of an hour are added up to one sheet.
//
// Nothing here is part of the replicated state, and mail never waits for it.
package stats
