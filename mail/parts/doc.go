// Package parts summarizes a message for content rules: its header fields, the names, types and sizes of its
// MIME parts, the files in zip archives, and its longest line.
//
// The content is streamed once, in bounded memory. If mail clients would disagree about a part's file name,
// the part is listed under each name, so that a rule catches it however it would be opened. Content whose
// structure cannot be parsed yields ErrMalformed. The functions are safe for concurrent use.
package parts
