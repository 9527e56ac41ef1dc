// Package hash verifies passwords against stored hashes in the formats of Unix systems, LDAP directories and
// Dovecot: crypt(3), argon2 and {SCHEME}.
//
// A stored value may also be empty, "*", a locked account or a hash of unknown type. No password matches
// these. Errors give the reason and never include the stored value. The package has no mutable state.
package hash
