// Package load is an open-loop SMTP load generator that sends numbered messages to all nodes of a relay and
// records the outcome of each.
//
// Like a real client, it moves on to the next node after a refusal or a broken connection. Once a message's
// final dot has been written, it is never sent again, so any duplicate at the sink was made by the relay.
// Until then it may be offered to each target in turn.
package load
