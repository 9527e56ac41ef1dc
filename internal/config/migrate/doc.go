// Package migrate writes configurations that do what those of other mail relays
// say. Packages below it read theirs; here is what they share: expressions, rules
// that come of lists of restrictions, the file that is written, and the report.
//
// Nothing is guessed. What cannot be said is left out and named in the report. If
// leaving it out would let in more mail than before, a rule in its place defers
// that mail until an operator has decided.
package migrate
