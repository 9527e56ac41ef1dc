// Package enroll implements the protocol by which a node joins a running cluster.
//
// The joining node generates a key and an incarnation, and sends one Request to the cluster port of any
// member, which returns one Answer (package cluster/wire carries both). The node authenticates with a
// single-use token or with the certificate of an earlier incarnation. It authenticates the member by the
// cluster CA, whose SHA-256 comes from the token or from its own files, and sends nothing before the member
// has presented a certificate from that CA.
package enroll
