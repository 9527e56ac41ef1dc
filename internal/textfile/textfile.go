package textfile

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"unicode"
	"unicode/utf8"
)

// byteOrderMark is U+FEFF encoded in UTF-8.
const byteOrderMark = "\uFEFF"

// Read reads a file, and decodes it as Decode does. It fails for UTF-16 that cannot be decoded.
func Read(path string) ([]byte, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return decodeFile(path, raw)
}

// ReadFS is like Read for a file in an fs.FS.
func ReadFS(files fs.FS, name string) ([]byte, error) {
	raw, err := fs.ReadFile(files, name)
	if err != nil {
		return nil, err
	}
	return decodeFile(name, raw)
}

// decodeFile decodes and checks the content of the named file.
func decodeFile(name string, raw []byte) ([]byte, error) {
	text := Decode(raw)
	if err := CheckDecoded(text); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// Decode converts a file's content to UTF-8 and removes byte-order marks. If the only line endings are
// carriage returns, they become newlines. Anything but UTF-16 with a byte-order mark is taken to be UTF-8, and its
// invalid bytes are left unchanged. Damaged or mixed UTF-16 is returned as it is, for CheckDecoded and EncodingErrors
// to report.
func Decode(raw []byte) []byte {
	if HasUTF16BOM(raw) {
		text, ok := decodeUTF16(raw)
		if !ok {
			return raw
		}
		raw = text
	}
	if bytes.IndexByte(raw, '\r') >= 0 && bytes.IndexByte(raw, '\n') < 0 && utf8.Valid(raw) {
		raw = bytes.ReplaceAll(raw, []byte("\r"), []byte("\n"))
	}
	if !bytes.Contains(raw, []byte(byteOrderMark)) {
		return raw
	}
	return bytes.ReplaceAll(raw, []byte(byteOrderMark), nil)
}

// spacePrefixes holds the UTF-8 prefixes of the characters that NormalizeSpaces changes.
var spacePrefixes = [][]byte{{0xc2, 0x85}, {0xc2, 0xa0}, {0xc2, 0xad}, {0xe1, 0x9a, 0x80}, {0xe2, 0x80}, {0xe2, 0x81}, {0xe3, 0x80, 0x80}}

// NormalizeSpaces replaces Unicode white space with ASCII spaces and removes invisible characters. Text pasted
// from web pages often contains no-break spaces.
func NormalizeSpaces(text []byte) []byte {
	if !slices.ContainsFunc(spacePrefixes, func(b []byte) bool { return bytes.Contains(text, b) }) {
		return text
	}
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == '\u00ad' || r == '\u200b' || r == '\u2060': // soft hyphen, zero width space, word joiner
		case r > unicode.MaxASCII && unicode.IsSpace(r):
			out = append(out, ' ')
		default:
			out = append(out, text[:n]...)
		}
		text = text[n:]
	}
	return out
}

// NormalizeUnquotedSpaces applies NormalizeSpaces outside quoted strings, where a no-break space may be
// intended. Quotes do not span lines, and an apostrophe after a letter or digit is not a quote.
func NormalizeUnquotedSpaces(text []byte) []byte {
	if !slices.ContainsFunc(spacePrefixes, func(b []byte) bool { return bytes.Contains(text, b) }) {
		return text
	}
	out := make([]byte, 0, len(text))
	for line := range bytes.Lines(text) {
		for len(line) > 0 {
			at := bytes.IndexAny(line, `"'`)
			if at < 0 {
				at = len(line)
			}
			out = append(out, NormalizeSpaces(line[:at])...)
			line = line[at:]
			if len(line) == 0 {
				break
			}
			quoted := 1
			if previous, _ := utf8.DecodeLastRune(out); line[0] == '"' || (!unicode.IsLetter(previous) && !unicode.IsDigit(previous)) {
				quoted += 1 + bytes.IndexByte(line[1:], line[0])
			}
			out = append(out, line[:quoted]...)
			line = line[quoted:]
		}
	}
	return out
}

// errorPage matches the start of an HTML or XML document, or a bare HTTP error status.
var errorPage = regexp.MustCompile(`(?i)^\s*(?:<(?:!doctype|html|head|body|\?xml)\b|[45]\d\d:? [a-z ]+\s*$)`)

// IsErrorPage reports whether text looks like a web server's error page that was downloaded instead of the
// intended file.
func IsErrorPage(text []byte) bool { return errorPage.Match(text[:min(len(text), 1000)]) }

// EncodingError is an encoding error on one line.
type EncodingError struct {
	// Line counts from 1.
	Line    int
	Message string
}

// String formats the fault as "line: what".
func (f EncodingError) String() string { return fmt.Sprintf("%d: %s", f.Line, f.Message) }

// Messages for encoding errors. They never quote the bytes, which may be secret.
const (
	invalidUTF8Message = "the line is not valid UTF-8: save the file as UTF-8"
	nulBytesMessage    = "the line contains NUL bytes, which suggests mixed encodings or damaged UTF-16: save the file as UTF-8"
)

// maxErrors is the maximum number of lines that are reported individually.
const maxErrors = 20

// EncodingErrors returns the lines of a decoded text that contain invalid UTF-8 or NUL bytes. Lines beyond
// maxErrors are summarized in one error. If commentPrefix is not empty, lines that start with it are ignored.
func EncodingErrors(text []byte, commentPrefix string) []EncodingError {
	if utf8.Valid(text) && bytes.IndexByte(text, 0) < 0 {
		return nil
	}
	var errs []EncodingError
	lineNumber := 0
	omitted := 0
	for line := range bytes.Lines(text) {
		lineNumber++
		if commentPrefix != "" && bytes.HasPrefix(bytes.TrimLeft(line, " \t"), []byte(commentPrefix)) {
			continue
		}
		switch {
		case len(errs) == maxErrors:
			if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
				omitted++
			}
		case !utf8.Valid(line):
			errs = append(errs, EncodingError{lineNumber, invalidUTF8Message})
		case bytes.IndexByte(line, 0) >= 0:
			errs = append(errs, EncodingError{lineNumber, nulBytesMessage})
		}
	}
	if omitted > 0 {
		errs = append(errs, EncodingError{lineNumber, fmt.Sprintf("%d more lines up to this one have encoding errors", omitted)})
	}
	return errs
}
