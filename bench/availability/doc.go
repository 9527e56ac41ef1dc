// Package availability compares a three-node cluster with a pair of Postfix servers, as seen by a client that never
// retries.
//
// Each machine is a network namespace with its own file system, a mail server and a real keepalived. Every event
// gets new machines. Both relays go through it at the same time, so that other load on the host affects them alike.
package availability
