// Package aliases parses and caches alias files in the format of aliases(5), and the item lists in those
// files, in included files and in the configuration.
//
// A file has entries of the form "key: items". Lines that start with white space continue an entry. Empty
// lines and lines that start with # are ignored, even within an entry. The colon is optional if white space
// follows the key, as in virtual(5) and Exim's lsearch files. A key is a local-part, an address or the
// catch-all "@domain", and must be quoted if it contains white space or a colon. The first entry for a key
// wins.
//
// Items are separated by commas or line breaks. An item is one of:
//
//   - an address in header syntax (RFC 5322, section 3.4), with or without a domain;
//   - "@domain", meaning the same local-part in that domain;
//   - "|command", "/file" or ":include:/file";
//   - ":fail: text", ":defer: text", ":unknown:" or ":blackhole:", which decide the fate of the address
//     itself.
//
// An item must be quoted if it contains a comma or starts with white space. Inside quotes, a backslash escapes
// the next character.
package aliases
