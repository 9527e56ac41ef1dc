package parts

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"slices"

	"quorumta/mail/header"
)

// body consumes the content of a part and removes its transfer encoding.
type body struct {
	summary *Summary
	info    partInfo
	// partIndex is the index in Summary.Parts of the part's first name.
	partIndex int
	size      int64
	// pending holds an incomplete base64 group or quoted-printable escape.
	pending []byte
	// decoded is the decoded form of the last line.
	decoded []byte
	// nestedParser parses the part if it is a transfer-encoded message.
	nestedParser *messageParser
	archive      archive
}

// newBody returns a body for a part of m whose first entry in the summary has the index part.
func newBody(m *messageParser, info partInfo, part int) *body {
	b := &body{
		summary: m.summary, info: info, partIndex: part, archive: archive{
			hasZipName: slices.ContainsFunc(info.names, func(name string) bool { return header.FileExtension(name) == "zip" }),
		},
	}
	if info.isMessage() {
		b.nestedParser = newMessageParser(m.summary, m.depth+len(m.openLevels)+encodedMessageDepthCost)
	}
	return b
}

// write decodes and consumes a line or part of a line.
func (b *body) write(line []byte) error {
	switch b.info.encoding {
	case "base64":
		line = b.decodeBase64(line)
	case "quoted-printable":
		line = b.decodeQuotedPrintable(line)
	}
	b.size += int64(len(line))
	if b.nestedParser != nil {
		_, err := b.nestedParser.Write(line)
		return err
	}
	b.archive.write(line)
	return nil
}

// close finishes the part and records its size. trailingBytes is the number of trailing bytes that belong to the
// following boundary.
func (b *body) close(trailingBytes int) error {
	if b.info.encoding == "base64" {
		if err := b.write([]byte("=")); err != nil { // the padding may be missing
			return err
		}
	} else if b.info.encoding == "" || bytes.HasSuffix(b.decoded, []byte("\n")) {
		b.size = max(0, b.size-int64(trailingBytes))
	}
	for i := range b.info.names {
		b.summary.Parts[b.partIndex+i].Size = b.size
	}
	if b.nestedParser != nil {
		return b.nestedParser.Close()
	}
	return b.archive.addFiles(b.summary)
}

// decodeBase64 decodes a line of base64. It ignores other characters (RFC 2045, section 6.8) and, like mail
// clients, restarts after padding.
func (b *body) decodeBase64(line []byte) []byte {
	b.decoded = b.decoded[:0]
	for _, c := range line {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '+', c == '/':
			b.pending = append(b.pending, c)
		case c == '=':
			b.decodePending(len(b.pending))
		}
	}
	b.decodePending(len(b.pending) / 4 * 4)
	return b.decoded
}

// decodePending decodes the first n pending base64 characters, dropping a single leftover character.
func (b *body) decodePending(n int) {
	whole := n
	if n%4 == 1 {
		whole--
	}
	b.decoded, _ = base64.RawStdEncoding.AppendDecode(b.decoded, b.pending[:whole])
	b.pending = append(b.pending[:0], b.pending[n:]...)
}

// decodeQuotedPrintable decodes a line of quoted-printable (RFC 2045, section 6.7). Invalid escapes are left
// unchanged.
func (b *body) decodeQuotedPrintable(line []byte) []byte {
	if len(b.pending) > 0 {
		line = append(b.pending, line...)
		b.pending = nil
	}
	b.decoded = b.decoded[:0]
	for {
		at := bytes.IndexByte(line, '=')
		if at < 0 {
			b.decoded = append(b.decoded, line...)
			return b.decoded
		}
		b.decoded = append(b.decoded, line[:at]...)
		line = line[at:]
		if string(bytes.TrimLeft(line[1:], " \t\r")) == "\n" { // soft line break
			return b.decoded
		}
		if len(line) < 3 {
			b.pending = bytes.Clone(line)
			return b.decoded
		}
		if c, err := hex.DecodeString(string(line[1:3])); err == nil {
			b.decoded = append(b.decoded, c...)
			line = line[3:]
		} else {
			b.decoded = append(b.decoded, '=')
			line = line[1:]
		}
	}
}
