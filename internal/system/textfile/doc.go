// Package textfile reads text files as people and their programs save them:
// configuration, aliases, zones, templates, secrets, certificates and keys.
//
// What a file says of its own encoding is followed: byte-order marks are taken
// away, also those that stay in the middle where files were joined, and UTF-16
// with a mark is decoded. Other bytes stay as they are, for a comment in an old
// code page must not cost the file, and a secret may have any bytes; Foreign
// finds them for who tells the operator.
package textfile
