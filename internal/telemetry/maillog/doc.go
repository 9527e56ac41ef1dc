// Package maillog writes the log as Exim or Postfix write theirs, so that exigrep,
// eximstats, pflogsumm, fail2ban and panels read it.
//
// The life of a message comes from the queue, in the order of the log and from the node that
// leads the message's shard: all its lines stand in one file, and their sums are those of
// "quorumta events". What clients are refused comes from the program's own log, whose other
// lines keep their form, with a beginning that these tools pass over.
package maillog
