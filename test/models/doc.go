// Package models holds two Spin models of the protocol, and the test that checks them exhaustively.
//
// compaction.pml covers log compaction, snapshots and witnesses, and takeover.pml covers leases, claims and
// failover. They are written by hand, so a change to a rule that they cite must be repeated in them.
// docs/internals/protocol.md says what they leave out.
package models
