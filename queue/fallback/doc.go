// Package fallback is a node's local queue for clients that never retry. It stores their mail while the cluster cannot
// commit, delivers what it can, and then hands each message to the cluster with its outcomes.
//
// Its invariants are (PROTOCOL 69):
//
//   - The cluster is tried first. A message is acknowledged once its file and the directory are synced.
//   - A claim is synced before the final dot. A claim without an outcome is handed over as in doubt.
//   - No recipient fails here. Rejected, held, suspended and scheduled mail and all reports wait for the cluster.
//   - A message has one owner. Its attempts end, its file is durably marked, the cluster commits its acceptance and
//     outcomes in one group, and only then is the file deleted. A marked file is never delivered from.
//   - Nothing is sent unless the suspensions are known, and nothing is accepted or sent after 72 hours without a quorum.
//
// In survival mode, an operator has opened the queue to all of our own clients and lifted the last of these rules
// (PROTOCOL 75).
package fallback
