package statedb

import "bytes"

// refTag is the prefix that distinguishes references from inline values. It is random for each database and never
// leaves it, so a sender cannot craft content that looks like a reference.
type refTag [16]byte

// referenceLength is the length of a row that holds a reference.
const referenceLength = len(refTag{}) + len(Ref{})

// reference returns the row that stands for the value at r: the tag followed by r.
func (t refTag) reference(r Ref) []byte {
	return append(append(make([]byte, 0, referenceLength), t[:]...), r[:]...)
}

// parse returns the reference in a row, or false if the row holds the value itself.
func (t refTag) parse(row []byte) (r Ref, ok bool) {
	if len(row) != referenceLength || !bytes.HasPrefix(row, t[:]) {
		return r, false
	}
	return Ref(row[len(t):]), true
}
