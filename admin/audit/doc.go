// Package audit implements the audit log: who did or read what, when and why.
//
// A node first writes each record to a file on its own disk, so that requests need no quorum. It then appends the
// record to the replicated log, which numbers it and ignores repetitions.
// A numbered record never changes. Similar requests are therefore grouped before they are replicated: the first gets
// its own record at once, and the others share one that is replicated when the group's time is up.
// The loss of a record before it is numbered leaves no gap. After a restore, the numbers assigned since the backup
// are used again, but with different cursors.
//
// Each class of records has its own size limit, in the file and in the log. A record that is deleted before its
// retention period ends is counted in a record of the class Loss.
//
// Records from before format version 11 are shared key-value entries, which the log's leader moves to the log.
package audit
