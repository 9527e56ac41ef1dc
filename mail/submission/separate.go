package submission

import (
	"bufio"
	"bytes"
	"io"
	"regexp"

	"quorumta/mail/header"
)

// maxPeekBytes is how much of a line is examined to decide whether it starts a header field.
const maxPeekBytes = 1000

var (
	// mboxLine matches the usual form of the line that precedes a message in an mbox file.
	mboxLine = regexp.MustCompile(`^>*From \S+ +(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) `)
	// mboxPrefix matches all its forms, but also ordinary text.
	mboxPrefix = regexp.MustCompile(`^>*From `)
)

// SeparateBody returns a reader of content whose header is well formed. As in Postfix, the first line that is not
// part of a header field starts the body and gets an empty line before it, and a leading mbox line becomes
// X-Mailbox-Line. Other content is unchanged. Lines must end with CRLF.
//
// This changes the content, not just the header, so that filters, signatures and later hosts all agree on where
// the body starts.
func SeparateBody(content io.Reader) io.Reader {
	return &bodySeparator{src: content, in: bufio.NewReader(content), atFirstLine: true}
}

// bodySeparator implements SeparateBody.
type bodySeparator struct {
	src io.Reader
	in  *bufio.Reader
	// insert is returned before any more content, and err after all of it.
	insert string
	err    error

	atFirstLine bool // only mbox lines have been examined
	started     bool // a line has been examined
	midLine     bool // the current header line has been examined
	inBody      bool
}

// Read implements io.Reader. In the header it returns at most one line, so that it can examine the start of each.
// The body is passed through.
func (s *bodySeparator) Read(p []byte) (int, error) {
	if !s.inBody && !s.midLine {
		s.examineLine()
	}
	switch {
	case s.insert != "":
		n := copy(p, s.insert)
		s.insert = s.insert[n:]
		return n, nil
	case s.in.Buffered() == 0 && s.err != nil:
		return 0, s.err
	case s.inBody && s.in.Buffered() == 0:
		return s.src.Read(p)
	case s.inBody:
		return s.in.Read(p)
	}
	line := s.peekLine(0)
	if len(line) == 0 {
		return 0, s.err
	}
	n := copy(p, line)
	s.midLine = n == 0 || line[n-1] != '\n'
	return s.in.Discard(n)
}

// examineLine decides whether the next line belongs to the header, and what to insert before it.
func (s *bodySeparator) examineLine() {
	line := s.peekLine(0)
	first := s.atFirstLine
	s.atFirstLine = false
	s.midLine = true
	switch {
	case len(line) == 0, string(line) == "\r\n":
		s.inBody = true
	case s.started && (line[0] == ' ' || line[0] == '\t'): // a continuation line stays in the header
	case startsField(line): // a new field needs no separator
	case first && s.isMboxLine(line):
		s.atFirstLine = true
		s.insert = "X-Mailbox-Line: "
	default:
		s.insert = "\r\n"
		s.inBody = true
	}
	s.started = true
}

// startsField reports whether line is the first line of a header field.
func startsField(line []byte) bool {
	name, _, colon := bytes.Cut(line, []byte(":"))
	return colon && header.IsName(string(bytes.TrimRight(name, " \t")))
}

// isMboxLine reports whether the current line is an mbox line. One in an unusual form must be followed by a header
// field, so that text which starts with "From " stays in the body. The call invalidates line.
func (s *bodySeparator) isMboxLine(line []byte) bool {
	if mboxLine.Match(line) {
		return true
	}
	return mboxPrefix.Match(line) && bytes.HasSuffix(line, []byte("\n")) && startsField(s.peekLine(len(line)))
}

// peekLine returns up to maxPeekBytes bytes of the line that follows offset buffered bytes, without consuming them. It
// returns less than that only at the end of the line, or after it has set s.err.
func (s *bodySeparator) peekLine(offset int) []byte {
	for {
		b, _ := s.in.Peek(min(s.in.Buffered(), offset+maxPeekBytes)) // these bytes are buffered
		b = b[offset:]
		if i := bytes.IndexByte(b, '\n'); i >= 0 {
			return b[:i+1]
		}
		if len(b) == maxPeekBytes || s.err != nil {
			return b
		}
		_, s.err = s.in.Peek(offset + len(b) + 1)
	}
}
