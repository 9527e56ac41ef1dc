package dsn

import (
	"bytes"
	"mime/quotedprintable"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/internal/textutil"
	"quorumta/mail"
)

// dateFormat is that of RFC 5322, section 3.3.
const dateFormat = "Mon, 02 Jan 2006 15:04:05 -0700"

// lineLength is the column at which fields are folded (RFC 5322, section 2.1.1).
const lineLength = 78

// writer writes lines that end in CRLF.
type writer struct {
	bytes.Buffer
	// ascii makes field replace non-ASCII characters with "?".
	ascii bool
}

// writeLine writes text followed by CRLF.
func (w *writer) writeLine(text string) {
	w.WriteString(text)
	w.WriteString("\r\n")
}

// writeField writes a header or status field, sanitized and folded. It writes nothing if the value is empty.
func (w *writer) writeField(name, value string) {
	value = sanitize(value, w.ascii, 2000)
	if value == "" {
		return
	}
	width := len(name) + 1
	w.WriteString(name + ":")
	for i, word := range strings.Split(value, " ") {
		for len(word) > 900 { // no line may exceed 998 octets
			cut := runeStart(word, 900)
			w.WriteString("\r\n " + word[:cut])
			word = word[cut:]
			width = lineLength
		}
		if i > 0 && width+1+len(word) > lineLength {
			w.WriteString("\r\n")
			width = 0
		}
		w.WriteString(" " + word)
		width += 1 + len(word)
	}
	w.WriteString("\r\n")
}

// writePart writes one MIME part. Non-ASCII plain text is encoded as quoted-printable. Other non-ASCII parts
// (returned content, and the status part of RFC 6533) stay 8-bit, so the DSN then requires 8BITMIME.
func (w *writer) writePart(parts mail.MultipartWriter, contentType, description string, content []byte) {
	fields := []string{"Content-Description: " + description}
	if !textutil.IsASCII(content) {
		if strings.HasPrefix(contentType, "text/plain") {
			fields = append(fields, "Content-Transfer-Encoding: quoted-printable")
			content = encodeQuotedPrintable(content)
		} else {
			fields = append(fields, "Content-Transfer-Encoding: 8bit")
		}
	}
	parts.BeginPart(contentType, fields...)
	w.Write(content)
	if !bytes.HasSuffix(content, []byte("\r\n")) {
		w.writeLine("")
	}
}

func encodeQuotedPrintable(content []byte) []byte {
	var b bytes.Buffer
	w := quotedprintable.NewWriter(&b)
	_, _ = w.Write(content) // writing to a Buffer cannot fail
	_ = w.Close()
	return b.Bytes()
}

// sanitize turns s into one line of printable text. Runs of control characters and white space become one
// space; invalid UTF-8, format characters and, if ascii is set, non-ASCII characters become "?". Text beyond
// about limit bytes is replaced by "...".
func sanitize(s string, ascii bool, limit int) string {
	var b strings.Builder
	space := false
	for _, c := range s {
		if unicode.IsSpace(c) || unicode.IsControl(c) || unicode.In(c, unicode.Zl, unicode.Zp) {
			space = b.Len() > 0
			continue
		}
		if c == utf8.RuneError || unicode.Is(unicode.Cf, c) || (ascii && c >= utf8.RuneSelf) {
			c = '?'
		}
		if b.Len()+4 > limit {
			b.WriteString("...")
			break
		}
		if space {
			b.WriteByte(' ')
			space = false
		}
		b.WriteRune(c)
	}
	return b.String()
}

// runeStart returns the last UTF-8 character boundary in s at or before offset n.
func runeStart(s string, n int) int {
	for n > 1 && !utf8.RuneStart(s[n]) {
		n--
	}
	return n
}

var messageIDPattern = regexp.MustCompile(`^<[^<>\s"]+@[^<>\s"]+>$`)

func validMessageID(s string) bool { return messageIDPattern.MatchString(s) }
