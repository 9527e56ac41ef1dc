// Package table reads the tables that administrators keep in files, in the forms that
// other mail servers have taught them, and answers what they say of a key.
//
// A file of keys has an entry a line: a key, white space or a colon, a text. That is
// Postfix's access(5), transport(5), virtual(5), canonical(5) and generic(5),
// Sendmail's access, mailertable, virtusertable and genericstable, and Exim's lsearch.
// Lines that begin with white space continue an entry, # begins a comment at the
// beginning of a line alone, and of two entries with one key the first counts. A file
// of networks is a cidr_table(5), one of patterns a regexp_table(5) or pcre_table(5):
// in both the first line that fits counts.
//
// Keys are compared by meaning: capitals, the two forms of an international domain, dots
// at its end and the many ways to write an IPv6 address make no difference. Ask tries
// the key, or with Question.Whole all that it stands for, nearest first.
//
// A file is read whole or not at all. Who watches it calls Look now and then; one that
// has become broken or empty is told, and the table stays as it was.
package table
