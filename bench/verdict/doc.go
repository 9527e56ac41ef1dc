// Package verdict compares sent with delivered mail, to detect lost mail, delivery of refused mail, and
// duplicates that the relay did not report as in doubt.
package verdict
