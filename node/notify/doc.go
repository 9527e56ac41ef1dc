// Package notify tells people by mail, webhook or command when alerts start and end.
//
// Alerts matter most when the cluster is broken, so the package uses neither the Raft log nor the queue, and needs
// no disk. Every full node keeps a ledger of what each destination has been told, and merges the ledgers of the
// nodes that it can reach. The difference between the ledger and the active alerts is what remains to be sent.
//
// All nodes compute that difference. The first by name sends it, and the next takes over if that node fails to or
// does not respond. An entry is added to the ledger only after the destination has accepted the notification. A
// crash or a partition can therefore cause a duplicate, but cannot suppress a notification.
//
// The errors of this package never contain a URL, a password or the arguments of a command.
package notify
