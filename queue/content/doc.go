// Package content reads the content of a message that is stored in parts, and verifies it against the digest
// recorded at acceptance. A reader never returns the last part of corrupt content. The package also
// encrypts and decrypts the parts, in the format that encryption.go describes.
//
// A SpoolFile buffers an upload in memory, overflowing to local disk, so that it can be resent to another shard. It
// is never synced and does not survive the process.
package content
