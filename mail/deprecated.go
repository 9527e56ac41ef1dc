package mail

// Marks is the former name of TaintBase.
//
// Deprecated: Use [TaintBase].
const Marks = TaintBase

// Marked is the former name of IsTaintMarker.
//
// Deprecated: Use [IsTaintMarker].
func Marked(r rune) bool { return IsTaintMarker(r) }

// Unmarked is the former name of Untaint.
//
// Deprecated: Use [Untaint].
func Unmarked(text string) string { return Untaint(text) }

// And is the former name of Merge.
//
// Deprecated: Use [Handling.Merge].
func (h Handling) And(later Handling) Handling { return h.Merge(later) }

// Instead is the former name of WithAddress.
//
// Deprecated: Use [Recipient.WithAddress].
func (r Recipient) Instead(a Address) Recipient { return r.WithAddress(a) }

// And is the former name of Merge.
//
// Deprecated: Use [Vars.Merge].
func (v Vars) And(later Vars) Vars { return v.Merge(later) }

// Misspelt is the former name of SyntaxProblem.
//
// Deprecated: Use [SyntaxProblem].
func Misspelt(text string) string { return SyntaxProblem(text) }
