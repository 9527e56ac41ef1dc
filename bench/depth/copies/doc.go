// Package copies inflates a backup of a few thousand messages to millions by copying each message under new
// IDs.
//
// Restoring the result takes minutes, whereas sending as many messages would take hours. The rows are those
// that the relay wrote, with only the ID changed. The package depends on these details of the relay's formats:
// the backup framing (cluster/store/backup and cluster/store/stream), that a message's rows have its
// 20-character ID in their keys, and the key prefixes (queue/state) of queued messages, content and counters.
package copies
