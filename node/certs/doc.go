// Package certs provides a node's TLS certificates, from files or from an ACME CA (RFC 8555).
//
// Certificates that a node presents to other nodes and to mail clients are reloaded when their files change. They
// are safe for concurrent use once set up.
//
// ACME certificates are shared among all nodes. One node, normally the leader of the control group, orders and
// renews them. Every node serves the challenges, so a name may point to any of them, unless the challenges are
// published in the DNS. Certificates and keys are stored as items of the cluster map, with a copy on each node's
// disk. Until one is issued, or if renewal fails, mail continues with the existing or a self-signed certificate.
//
// The TXT records of dns-01 challenges (RFC 8555, section 8.4) are published through DNS UPDATE (RFC 2136) or a
// command. Single records are added and removed, so other records at the same name, such as those of another ACME
// client, are never touched.
package certs
