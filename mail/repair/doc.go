// Package repair makes the content of a message fit for SMTP, which allows neither NUL nor a CR or LF outside CRLF.
//
// Text is repaired: its line endings are normalized and its NULs are dropped. That would destroy a MIME part with
// unencoded binary or UTF-16 data, so such a part is encoded as base64 instead. If that is not possible, the message
// is refused. Content that needs no repair is unchanged, except that a very large unsigned part that is not text may
// be encoded.
//
// Content is streamed, in bounded memory and linear time.
package repair
