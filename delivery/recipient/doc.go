// Package recipient routes the recipients of a queued message, groups them by destination, and expands aliases and
// lists. It also builds their policy variables and routing requests.
//
// An expansion becomes Expanded events, which name the new recipients and their DSN parameters (RFC 3461, section
// 5.2.7), in parts small enough for one log entry each. No recipient is lost if a node crashes between two parts.
// The original recipient stays pending until the last part is committed, and a repeated expansion omits the
// recipients already added. Concurrent expansions add no duplicates, because each part states the recipient count
// that it expects.
package recipient
