package local

import (
	"bytes"
	"io"
)

// fromPrefix starts each message in an mbox file.
const fromPrefix = "From "

// fromQuoter is a writer that prepends ">" to lines that begin with "From " after any number of ">". Readers
// remove one ">" again.
type fromQuoter struct {
	w io.Writer
	// inPrefix is set while the current line consists only of ">" and a partial fromPrefix. held is the length
	// of that partial match, which has not been written yet.
	inPrefix     bool
	matchedBytes int
}

// Write implements io.Writer. A partial match at the very end is never written, but content always ends with a
// newline.
func (q *fromQuoter) Write(p []byte) (int, error) {
	var out []byte
	for rest := p; len(rest) > 0; {
		if !q.inPrefix {
			end := bytes.IndexByte(rest, '\n') + 1
			q.inPrefix = end > 0
			if !q.inPrefix {
				end = len(rest)
			}
			out = append(out, rest[:end]...)
			rest = rest[end:]
			continue
		}
		if rest[0] == '>' && q.matchedBytes == 0 {
			out = append(out, '>')
			rest = rest[1:]
			continue
		}
		if rest[0] == fromPrefix[q.matchedBytes] {
			q.matchedBytes++
			rest = rest[1:]
			if q.matchedBytes < len(fromPrefix) {
				continue
			}
			out = append(out, '>')
		}
		out = append(out, fromPrefix[:q.matchedBytes]...)
		q.inPrefix = false
		q.matchedBytes = 0
	}
	if _, err := q.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}
