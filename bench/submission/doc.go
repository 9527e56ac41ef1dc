// Package submission sets up the benchmark of a large site's submission relay: TLS and authentication for
// every session, and 200 rules with ten tables for every recipient.
//
// QuorumTA and Postfix are configured from the same files.
package submission
