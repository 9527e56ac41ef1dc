// Package backup makes a backup of a running cluster, and reads backup files without restoring them. Package
// cluster/store/backup defines the file format.
//
// A Service writes the cluster's stored items, and then a consistent snapshot of each shard from that shard's
// leader. It is safe for concurrent use.
//
// A File reads the messages, history and content in a backup. It returns what the admin API would have returned at
// the time of the backup.
package backup
