// Package roster stores the recipients of a queued message as rows of the shard's state. Large lists are split
// into chunks that are loaded on demand. The package is pure, and a Roster is not safe for concurrent use.
package roster
