package state

import "quorumta/queue/event"

// Folder is the former name of Applier.
//
// Deprecated: Use [Applier].
type Folder = Applier

// Fold is the former name of Apply.
//
// Deprecated: Use [Apply].
func Fold(r Reader, w Writer, index, term uint64, e event.Entry) []Result {
	return Apply(r, w, index, term, e)
}

// Fold is the former name of Apply.
//
// Deprecated: Use [Applier.Apply].
func (a *Applier) Fold(r Reader, w Writer, index, term uint64, e event.Entry) []Result {
	return a.Apply(r, w, index, term, e)
}
