// Package presenter turns admin API responses into the text of the web UI: headlines, timelines and
// explanations.
//
// It performs no I/O and reads no clock. Untrusted text is never concatenated with our own: a Line keeps them
// in separate pieces, so that a page can mark the former and escape both.
package presenter
