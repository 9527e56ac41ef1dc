// Package encryption holds the keys that encrypt data at rest, and the authenticated cipher that they drive.
//
// A key is 256 random bits. Everything else is derived from it with HKDF-SHA-256 (RFC 5869): its ID, and one
// AES-256-GCM subkey for each context, such as a message. Because the ID follows from the key, a wrong key is
// the same as a missing one. Because each message has its own subkey, the limit of 2^32 random nonces per key
// (NIST SP 800-38D, section 8.3) never forces a rotation. All algorithms are allowed in FIPS 140-only mode.
//
// Keys are loaded from a file or from the output of a command (KeySource), and no error or log line contains the
// text that was read. Keys, key rings and ciphers do no I/O, and are immutable and safe for concurrent use.
package encryption
