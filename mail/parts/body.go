package parts

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"slices"
)

// body takes the content of a part, without the encoding of its transfer.
type body struct {
	summary *Summary
	kind    kind
	// part is the place of the first of its names among the parts.
	part int
	size int64
	// kept are characters of base64, or of an escape in quoted-printable, that the next
	// ones complete.
	kept []byte
	// plain is what the last line came to.
	plain []byte
	// message is the part if it is a message that is encoded.
	message *message
	archive archive
}

func newBody(m *message, k kind, part int) *body {
	b := &body{summary: m.summary, kind: k, part: part, archive: archive{named: slices.ContainsFunc(k.names, func(name string) bool { return extension(name) == "zip" })}}
	if k.message() {
		b.message = newMessage(m.summary, m.depth+len(m.open)+encodedDepth)
	}
	return b
}

// write takes a line, or a piece of one.
func (b *body) write(line []byte) error {
	switch b.kind.encoding {
	case "base64":
		line = b.base64(line)
	case "quoted-printable":
		line = b.quoted(line)
	}
	b.size += int64(len(line))
	if b.message != nil {
		_, err := b.message.Write(line)
		return err
	}
	b.archive.write(line)
	return nil
}

// close ends the part; ended is how many octets of it belong to the boundary behind it.
func (b *body) close(ended int) error {
	if b.kind.encoding == "base64" {
		if err := b.write([]byte("=")); err != nil { // it may be missing
			return err
		}
	} else if b.kind.encoding == "" || bytes.HasSuffix(b.plain, []byte("\n")) {
		b.size = max(0, b.size-int64(ended))
	}
	for i := range b.kind.names {
		b.summary.Parts[b.part+i].Size = b.size
	}
	if b.message != nil {
		return b.message.Close()
	}
	return b.archive.files(b.summary)
}

// base64 decodes what has come. Other characters do not count (RFC 2045, section 6.8), and
// what follows an end begins anew, as programs have it that people read mail with.
func (b *body) base64(line []byte) []byte {
	b.plain = b.plain[:0]
	for _, c := range line {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '+', c == '/':
			b.kept = append(b.kept, c)
		case c == '=':
			b.decode(len(b.kept))
		}
	}
	b.decode(len(b.kept) / 4 * 4)
	return b.plain
}

// decode decodes the first kept characters. One alone, more than a multiple of four, is none.
func (b *body) decode(n int) {
	whole := n
	if n%4 == 1 {
		whole--
	}
	b.plain, _ = base64.RawStdEncoding.AppendDecode(b.plain, b.kept[:whole])
	b.kept = append(b.kept[:0], b.kept[n:]...)
}

// quoted decodes a line of quoted-printable (RFC 2045, section 6.7); what is no escape stays.
func (b *body) quoted(line []byte) []byte {
	if len(b.kept) > 0 {
		line = append(b.kept, line...)
		b.kept = nil
	}
	b.plain = b.plain[:0]
	for {
		at := bytes.IndexByte(line, '=')
		if at < 0 {
			b.plain = append(b.plain, line...)
			return b.plain
		}
		b.plain = append(b.plain, line[:at]...)
		line = line[at:]
		if string(bytes.TrimLeft(line[1:], " \t\r")) == "\n" { // the line goes on
			return b.plain
		}
		if len(line) < 3 {
			b.kept = bytes.Clone(line)
			return b.plain
		}
		if c, err := hex.DecodeString(string(line[1:3])); err == nil {
			b.plain, line = append(b.plain, c...), line[3:]
		} else {
			b.plain, line = append(b.plain, '='), line[1:]
		}
	}
}
