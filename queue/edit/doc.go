// Package edit converts an operator's requested changes to a message's recipients into an Edited event. It is
// pure.
package edit
