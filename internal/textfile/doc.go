// Package textfile reads text files in the encodings that editors produce: configuration, aliases, zones,
// templates, secrets, certificates and keys.
//
// Byte-order marks are removed, including those left in the middle of concatenated files, and UTF-16 that
// starts with one is decoded. Other bytes are left unchanged, because a comment in a legacy code page
// must not invalidate the file and a secret may contain any bytes. EncodingErrors finds such bytes so that
// callers can report them.
package textfile
