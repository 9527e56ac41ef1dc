// Package setup bootstraps a cluster or joins a node to one, and implements both sides of the join protocol.
//
// It writes the certificates, identities and configuration files, and needs no external program. Files that the
// machine lacks are reported before anything is changed.
//
// The joining node generates a key and an incarnation, and sends one request to the cluster port of any member,
// which returns one response (package cluster/wire carries both). The node authenticates with a single-use token or
// with the certificate of an earlier incarnation. It authenticates the member by the cluster CA, whose SHA-256 comes
// from the token or from its own files, and sends nothing before the member has presented a certificate from that
// CA.
//
// After a restore or recovery, a Carryover copies the cluster's items (pushed configurations, ACME certificates and
// the ACME account key) to the new cluster. The items come from the backup and wait in a file in the data directory
// until the new control group leader stores them again. Components that use them wait until then.
package setup
