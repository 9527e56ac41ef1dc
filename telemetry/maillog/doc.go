// Package maillog writes the log in Exim's or Postfix's format, for tools such as exigrep, eximstats,
// pflogsumm and fail2ban.
//
// Lines about a message come from queue events, in log order, on the leader of the message's shard. They
// therefore appear in one file, and their totals match "quorumta events". Rejections come from the node's own
// log. Its other lines keep their form, with a prefix that those tools ignore.
package maillog
