// Package filter shows messages to programs that look at them: milters, and scanners for
// spam and viruses.
//
// A Chain has the filters of a configuration. For each message its Begin makes Looks, to
// which the content is written while it arrives, and whose Finish tells what was found. A
// scanner finds a score and names; what follows from these is decided by rules. A milter
// decides, and changes the message, and what it asks for is in the Findings.
//
// Scanners see the content as it came, all at once. Milters see it one after the other, each
// as those before it have left it.
package filter
