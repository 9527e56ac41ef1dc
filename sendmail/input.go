package sendmail

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"regexp"
	"strings"

	"quorumta/mail/header"
	"quorumta/mail/repair"
	"quorumta/sendmail/submit"
)

// messageReader reads a message from a local program, which may use any line endings and may omit the header.
type messageReader struct {
	r *bufio.Reader
	// ignoreDots is true if a line with a single dot is ordinary text.
	ignoreDots bool
	// done is set once such a line has ended the message, and midLine inside a line of the body.
	done, midLine bool
	// from is the sender named in a leading mbox or UUCP "From " line.
	from string
}

// maxHeaderLine is the maximum length of a header line in octets. Unused parts of the buffer cost no memory.
const maxHeaderLine = submit.MaxHeaderSize

// fromLinePattern matches the mbox separator "From ann Sat Dec 19 10:00:00 2026", to which UUCP appends "remote from
// HOST".
var fromLinePattern = regexp.MustCompile(`^>?From (\S+) +(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) .*?\d\d:\d\d.*?(?: remote from (\S+))?$`)

// readHeader reads header fields up to the first line that is not one. That line starts the body unless it is empty. A
// carriage return inside a line becomes a space, to prevent header injection. A leading mbox or UUCP "From " line is
// consumed, and its sender is stored in in.from.
func (in *messageReader) readHeader() (header.Header, error) {
	var h header.Header
	var last strings.Builder // the current field, which may be continued
	finishField := func() header.Header {
		if last.Len() > 0 {
			h[len(h)-1] = header.Field(last.String())
		}
		last = strings.Builder{}
		return h
	}
	size := 0
	for first := true; !in.done; first = false {
		raw, err := in.r.ReadSlice('\n')
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}
		line := strings.TrimRight(string(raw), "\r\n")
		line = strings.ReplaceAll(strings.ReplaceAll(line, "\x00", ""), "\r", " ")
		if m := fromLinePattern.FindStringSubmatch(line); m != nil && (first || in.from != "") && len(h) == 0 {
			in.from = fromLineSender(m[1], m[2])
			continue
		}
		folded := line != "" && (line[0] == ' ' || line[0] == '\t') && len(h) > 0
		startsField := err != bufio.ErrBufferFull && header.Field(line).Name() != ""
		switch {
		case len(raw) == 0, line == "" && err == nil:
			return finishField(), nil
		case line == "." && !in.ignoreDots:
			in.done = true
		case folded:
			if strings.TrimSpace(line) != "" {
				last.WriteString(line + "\r\n")
			}
		case startsField:
			h = append(finishField(), "")
			last.WriteString(line + "\r\n")
		default:
			// Put the line back as the start of the body.
			in.r = bufio.NewReader(io.MultiReader(bytes.NewReader(bytes.Clone(raw)), in.r))
			return finishField(), nil
		}
		size += len(line)
		if size > submit.MaxHeaderSize/2 {
			return nil, exitErrorf(exitDataErr, "the header is larger than %d bytes", submit.MaxHeaderSize/2)
		}
	}
	return finishField(), nil
}

// fromLineSender returns the sender's address from the parts of a "From " line. It converts a UUCP path
// (host!host!name) to name@host.
func fromLineSender(sender, host string) string {
	if i := strings.LastIndexByte(sender, '!'); i >= 0 {
		path := sender[:i]
		sender = sender[i+1:]
		host = path[strings.LastIndexByte(path, '!')+1:]
	}
	if host == "" || strings.Contains(sender, "@") {
		return sender
	}
	return sender + "@" + host
}

// copyMessage writes the header h and the body to w, repaired. A bare carriage return, as in progress output, ends a line.
func (in *messageReader) copyMessage(w io.Writer, h header.Header) error {
	content := new(repair.Pool).NewReader(io.MultiReader(bytes.NewReader(h.Bytes()), in), repair.Options{CREndsLine: true})
	_, err := io.Copy(w, content)
	switch {
	case errors.Is(err, repair.ErrBinary):
		return &exitError{exitDataErr, err}
	case err == nil && in.done && content.EndedInData():
		return exitErrorf(exitDataErr, "a line with a single dot ends the message inside a binary part; use -i, or encode the part as base64")
	}
	return err
}

// Read implements io.Reader for the body, which ends at a line with a single dot unless ignoreDots is set.
func (in *messageReader) Read(p []byte) (int, error) {
	if in.ignoreDots {
		return in.r.Read(p)
	}
	if in.done {
		return 0, io.EOF
	}
	if _, err := in.r.Peek(1); err != nil || len(p) == 0 {
		return 0, err
	}
	text, _ := in.r.Peek(min(len(p), in.r.Buffered())) // buffered input cannot fail
	n := copy(p, text[:readableLen(text, !in.midLine)])
	if _, err := in.r.Discard(n); err != nil {
		return 0, err
	}
	// readableLen has isolated a dot at the start of a line. It ends the body if the line ends here.
	if !in.midLine && p[0] == '.' {
		var err error
		in.done, err = in.atLineEnd()
		if err != nil || in.done {
			return 0, cmp.Or(err, io.EOF)
		}
	}
	in.midLine = p[n-1] != '\r' && p[n-1] != '\n'
	return n, nil
}

// readableLen returns how much of text can be read at once: a dot that starts a line, or else everything before the
// next line that starts with a dot.
func readableLen(text []byte, atLineStart bool) int {
	if atLineStart && text[0] == '.' {
		return 1
	}
	for at := 1; ; at++ {
		i := bytes.IndexByte(text[at:], '.')
		if i < 0 {
			return len(text)
		}
		at += i
		if text[at-1] == '\r' || text[at-1] == '\n' {
			return at
		}
	}
}

// atLineEnd reports whether the next input is a line ending or the end of input. It does not read beyond the line
// ending, because a terminal or an open pipe would block.
func (in *messageReader) atLineEnd() (bool, error) {
	next, err := in.r.Peek(1)
	if string(next) == "\r" {
		next, err = in.r.Peek(2)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return len(next) == 0 || next[0] == '\n' || string(next) == "\r\n", nil
}
