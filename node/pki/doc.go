// Package pki manages the cluster's certificate authority (CA) and the certificates that authenticate nodes and
// administrators. It signs and renews certificates, and rotates the CA in a running cluster.
//
// An Authority is the CA, and is immutable. A Keyring holds a node's cluster certificate and, on a node that signs,
// the CA key. Both come from the configuration until a renewal or CA rotation. The new credentials are then stored
// in the data directory, and apply until the configured certificate changes.
//
// In a rotation, every member first trusts both the old and the new CA. Each then switches to a certificate from the
// new CA. Finally the old CA is distrusted, which revokes everything that it signed. At every moment each member
// trusts every other member's certificate. An interrupted rotation leaves both CAs trusted and must be started
// again.
//
// WriteSecretFile stores a node's local copy of a secret that the cluster holds. With encryption on, the copy is
// encrypted like the original.
package pki
