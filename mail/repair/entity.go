package repair

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"quorumta/mail/header"
)

// entity is what the header of a message or MIME part says about its body (RFC 2045).
type entity struct {
	// mediaType, charset and encoding are in lowercase, and "" if the header does not specify them.
	mediaType, charset, encoding string
	// boundary is set for a multipart.
	boundary     string
	hasVersion   bool
	hasSignature bool
}

// fields iterates over the fields of a header without its empty line.
func fields(head []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		start := 0
		end := 0
		for line := range bytes.Lines(head) {
			if end > start && line[0] != ' ' && line[0] != '\t' {
				if !yield(head[start:end]) {
					return
				}
				start = end
			}
			end += len(line)
		}
		if end > start {
			yield(head[start:end])
		}
	}
}

// hasName reports whether a field has the given name.
func hasName(field []byte, name string) bool {
	n := len(name)
	return len(field) > n && (field[n] == ':' || field[n] == ' ' || field[n] == '\t') && strings.EqualFold(string(field[:n]), name)
}

// parseEntity parses a header. If there are several Content-Type fields, the first with a boundary wins, as in mail
// clients.
func parseEntity(head []byte) entity {
	var e entity
	for field := range fields(head) {
		switch {
		case hasName(field, "Content-Type") && e.boundary == "":
			media, parameters := header.ParseParameters(header.Field(field).Value())
			if strings.HasPrefix(media, "multipart/") {
				e.boundary = strings.TrimRight(header.ParameterValue(parameters, "boundary"), " \t\r\n")
			}
			if e.boundary != "" || (e.mediaType == "" && strings.Contains(media, "/")) {
				e.mediaType = media
				e.charset = strings.ToLower(header.ParameterValue(parameters, "charset"))
			}
		case hasName(field, "Content-Transfer-Encoding") && e.encoding == "":
			e.encoding, _ = header.ParseParameters(header.Field(field).Value())
		case hasName(field, "MIME-Version"):
			e.hasVersion = true
		case hasName(field, "DKIM-Signature"):
			e.hasSignature = true
		}
	}
	return e
}

// isEncoded reports whether the body has a transfer encoding that turns any data into lines of text.
func (e *entity) isEncoded() bool {
	return e.encoding == "base64" || e.encoding == "quoted-printable" || strings.Contains(e.encoding, "uue") || strings.Contains(e.encoding, "binhex")
}

// isMessage reports whether the body is an embedded message.
func (e *entity) isMessage() bool {
	return !e.isEncoded() && (e.mediaType == "message/rfc822" || e.mediaType == "message/global" || e.mediaType == "message/news")
}

// hasWideCharset reports whether the declared charset has code units of several bytes.
func (e *entity) hasWideCharset() bool {
	return slices.ContainsFunc(wideCharsets, func(name string) bool { return strings.Contains(e.charset, name) }) && !strings.HasSuffix(e.charset, "utf-7")
}

// wideCharsets are the parts of names by which such charsets are recognized.
var wideCharsets = []string{"utf-16", "utf16", "utf-32", "utf32", "ucs-2", "ucs2", "ucs-4", "unicode"}

// textSubtypes are the subtypes of application, and the suffixes of any subtype, whose content is lines of text.
var textSubtypes = []string{"json", "xml", "yaml", "javascript", "sh", "shellscript", "sql", "csv", "ics", "pgp-signature", "pgp-encrypted", "pgp-keys"}

// isText reports whether the media type is one of text.
func (e *entity) isText() bool {
	kind, subtype, _ := strings.Cut(e.mediaType, "/")
	subtype = strings.TrimPrefix(subtype[strings.LastIndexByte(subtype, '+')+1:], "x-")
	return kind == "" || kind == "text" || kind == "message" || kind == "multipart" || slices.Contains(textSubtypes, subtype)
}

// sampleSize is how much of a body is examined for data that its header does not declare.
const sampleSize = 512

// detectWideCharset returns the charset of text that starts with sample if it is UTF-16 or UTF-32, or else "". Such
// text has a byte order mark, or a NUL in most of its code units.
func detectWideCharset(sample []byte) string {
	switch {
	case bytes.HasPrefix(sample, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(sample, []byte("\x00\x00\xfe\xff")):
		return "utf-32"
	case bytes.HasPrefix(sample, []byte("\xff\xfe")), bytes.HasPrefix(sample, []byte("\xfe\xff")):
		return "utf-16"
	case len(sample) < 16 || bytes.IndexByte(sample, 0) < 0:
		return ""
	}
	little := 0
	big := 0
	for i := 0; i+1 < len(sample); i += 2 {
		switch {
		case sample[i] != 0 && sample[i+1] == 0:
			little++
		case sample[i] == 0 && sample[i+1] != 0:
			big++
		}
	}
	// Three quarters of the two-byte code units must have a NUL on the same side.
	switch threshold := len(sample) / 2 * 3 / 4; {
	case little >= threshold:
		return "utf-16le"
	case big >= threshold:
		return "utf-16be"
	}
	return ""
}

// looksBinary reports whether sample has many control characters that occur neither in text nor in terminal output.
// NULs do not count, because a log file may have long runs of them.
func looksBinary(sample []byte) bool {
	// A bit set of the harmless control characters, including SO, SI, SUB and ESC.
	const usual = 1<<0 | 1<<'\a' | 1<<'\b' | 1<<'\t' | 1<<'\n' | 1<<'\v' | 1<<'\f' | 1<<'\r' | 1<<0x0e | 1<<0x0f | 1<<0x1a | 1<<0x1b
	controls := 0
	for _, c := range sample {
		if c < ' ' && uint32(usual)>>c&1 == 0 {
			controls++
		}
	}
	return controls >= max(4, len(sample)/32)
}
