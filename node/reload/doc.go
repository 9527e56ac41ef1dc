// Package reload decides which settings and files take effect on a node. A start, a reload, a changed file and a new
// version of the cluster's configuration all pass the same validation.
//
// The validation has two steps. Each changed file is compared with its accepted version. Then the whole
// configuration is built, and what it would do is compared with what the accepted one does. Only changes are judged,
// so a configuration that has been accepted or forced is never rejected for the same reason later. The comparison
// reports changes that can stop mail or open the relay, in one sentence each.
//
// A change must not add a defect. The exception is a useless line of a table, which is loaded with the rest of the
// table and reported. A start prefers the last accepted settings to edited ones with a new defect, but never fails
// because of one.
//
// A file that a program is still writing is not read. A valid edit waits for an apply if it changes a password, which
// belongs to the settings, or if the node is managed by pushes and its cluster has no version yet.
//
// The Validator copies everything that it accepts to a store.LastGood, and makes the node read the copy of whatever
// it rejects. A copy that cannot be updated is deleted, because an outdated one could restore revoked access.
// Without a copy, the node keeps the accepted version only in memory, and the Validator reports that it would not
// start.
package reload
