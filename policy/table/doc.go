// Package table reads lookup tables from files in the formats of Postfix, Sendmail and Exim.
//
// A key table has one entry per line: a key, white space or a colon, and a value. This covers Postfix's
// access(5), transport(5), virtual(5), canonical(5) and generic(5), Sendmail's access, mailertable,
// virtusertable and genericstable, and Exim's lsearch. A line that starts with white space continues the
// entry, # starts a comment only at the start of a line, and the first of two duplicate keys wins. A network
// table is a cidr_table(5), and a pattern table a regexp_table(5) or pcre_table(5). In both, the first
// matching line wins.
//
// Keys are normalized: case, the two forms of an internationalized domain, trailing dots and the spelling of
// an IPv6 address make no difference. Lookup tries the exact key, and with Query.Fallbacks also its fallback
// keys, most specific first.
//
// Files with the same content and format share one parsed form, so opening an unchanged file again is cheap.
//
// Lookups are safe for concurrent use, and a file is reloaded atomically. One goroutine calls Poll
// periodically. If a file has become invalid or empty, Poll reports that and the loaded version stays in use.
package table
