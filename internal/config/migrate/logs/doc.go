// Package logs reads what other mail relays have logged of each recipient: whom its mail came from,
// and what became of it. Postfix's, Exim's and Sendmail's lines are known, in files that may be
// rotated and compressed.
//
// A relay tells of a message in several lines. Those of a message are kept until it ends, or until
// too many are open.
package logs
