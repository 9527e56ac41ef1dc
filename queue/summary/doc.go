// Package summary folds the events of a message into one state for each recipient. Searches, commands, both APIs, the
// web UI, resends and the mail log all read it, so that they cannot disagree.
//
// The package is pure. It follows the rules of package state about which events take effect, and adds what only the
// history records: where a recipient came from, why it got no mail, and whether it may have a duplicate. Its cost is
// linear in the size of the history.
package summary
