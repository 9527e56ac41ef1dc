// Package credential stores and verifies the credentials of applications: secrets that work as an SMTP password and as an
// API key.
//
// They are shared entries (package kv), so they are independent of the configuration, part of every backup, and known
// to a node without a quorum. The keys below "credential/APPLICATION/" are:
//
//	ID          the credential and the SHA-256 of its secret; written once
//	ID/revoked  a tombstone, which overrides any copy of the credential that is still on its way to a shard
//	ID/used     the last use, at most useInterval out of date
//	no-entry    since when the application has had no entry in the configuration
//
// A credential is confirmed only from entries that this node has just compared with the leaders' (PROTOCOL 80). The
// caller checks that the application has an entry, and where the client is.
package credential
