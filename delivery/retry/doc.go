// Package retry decides when a deferred recipient is retried, when it expires, and when its sender gets a
// delay warning. It is pure: the caller supplies the time and the randomness. Rules is safe for concurrent
// use.
//
// A rule matches recipients, senders and errors, using Exim's error names and step syntax. Cutoffs count from
// the first failure of the host, message or address:
//
//	F 2h 15m        until 2 h: every 15 minutes
//	G 16h 1h 1.5    then until 16 h: after 1 h, 1.5 h, 2.25 h …
//	F 4d 6h         then until 4 d: every 6 hours; the next failure is final
//
// The interval depends only on the time since the first failure, not on the number of attempts, so neither a
// manual retry nor a cluster outage stretches the schedule. The last attempt falls on the last cutoff. Unlike
// in Exim, time counts from a failure and not from the message's arrival: mail that waited for our own limits
// or for an operator has not failed yet.
package retry
