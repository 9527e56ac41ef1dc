package outgoing

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/mail/header"
)

// asciiHeader returns raw with every 8-bit header field encoded in ASCII.
func asciiHeader(raw []byte) []byte {
	if textutil.IsASCII(raw) {
		return raw
	}
	var out bytes.Buffer
	for len(raw) > 0 {
		n := fieldEnd(raw)
		f := header.Field(raw[:n])
		raw = raw[n:]
		if f.Name() == "" && !textutil.IsASCII(f) { // not a valid header field
			f = header.NewField("X-Unreadable", strings.TrimSpace(string(f)))
		}
		f, _ = f.ToASCII()
		out.WriteString(string(f))
	}
	return out.Bytes()
}

// asciiStatusField encodes a field of a DSN or disposition notification in ASCII (RFC 3464, section 2; RFC
// 8098, section 3.1). A *-Recipient field has the form "type; address", and its address is encoded as xtext.
func asciiStatusField(f header.Field) string {
	if textutil.IsASCII(f) {
		return string(f)
	}
	if kind, address, ok := strings.Cut(f.Text(), ";"); ok && strings.HasSuffix(strings.ToLower(f.Name()), "-recipient") && utf8.ValidString(address) {
		kind = strings.TrimSpace(kind)
		if strings.EqualFold(kind, "rfc822") {
			kind = "utf-8" // RFC 6533, section 3
		}
		return string(header.NewField(f.Name(), kind+"; "+mail.EncodeUTF8XText(strings.TrimSpace(address))))
	}
	return string(asciiHeader([]byte(f)))
}

// fieldEnd returns the offset just past the first header field in raw, including its continuation lines.
func fieldEnd(raw []byte) int {
	for at := 0; ; {
		i := bytes.IndexByte(raw[at:], '\n')
		if i < 0 {
			return len(raw)
		}
		at += i + 1
		if at == len(raw) || (raw[at] != ' ' && raw[at] != '\t') {
			return at
		}
	}
}
