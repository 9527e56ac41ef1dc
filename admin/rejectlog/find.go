package rejectlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"

	"quorumta/queue/search/syntax"
)

// request is a search of one node's rejections.
type request struct {
	Query syntax.Query `json:"query"`
	// After and Before are exclusive time bounds in Unix microseconds. 0 means no bound.
	After  int64 `json:"after,omitempty"`
	Before int64 `json:"before,omitempty"`
	// Oldest returns the oldest matches first instead of the newest.
	Oldest bool `json:"oldest,omitempty"`
	Limit  int  `json:"limit"`
}

// response holds one node's matches, and the time from which its log is complete.
type response struct {
	Rejections []Refusal `json:"refusals"`
	Since      time.Time `json:"since"`
	// Off means that the node keeps no rejections.
	Off bool `json:"off,omitempty"`
	// Through is a time up to which there are no further matches. It is set only for Oldest.
	Through int64 `json:"through,omitempty"`
}

// scanner is the state of a search through one node's log lines.
type scanner struct {
	request
	discards bool
	needle   []byte
	found    []Refusal
	// lines and lower are reusable buffers.
	lines, lower []byte
}

// searchLocal searches this node's files and unwritten lines.
func (l *Log) searchLocal(ctx context.Context, q request) (response, error) {
	l.mu.Lock()
	waiting, newest := l.waiting, l.newest
	l.mu.Unlock()
	list := l.files.all() // the files hold everything that is not in waiting
	period, _ := l.o.Retention()
	a := response{Since: l.o.Now().Add(-period), Off: period <= 0}
	if total := sizeOf(list); total > l.files.maxSize-2*fileBytes && list[0].first > a.Since.UnixMicro() {
		a.Since = time.UnixMicro(list[0].first) // older files were deleted to save space
	}
	f := scanner{request: q, discards: l.o.Discards, needle: []byte(longestLiteral(q.Query))}
	f.narrowBounds(a.Since)
	if newest > 0 { // leave newer rejections to the next search
		f.Before = min(f.Before, newest+1)
	}
	if a.Off || !l.canMatch(q.Query) || newest > 0 && newest <= f.After {
		return a, nil
	}
	if !q.Oldest {
		f.searchLines(waiting)
		slices.Reverse(list)
	}
	for _, one := range list {
		if f.full() || one.last <= f.After || one.first >= f.Before {
			continue
		}
		if err := f.searchFile(ctx, &l.files, one); err != nil {
			return a, err
		}
	}
	if q.Oldest {
		if f.searchLines(waiting); !f.full() {
			a.Through = newest
		}
	}
	for i := range f.found {
		f.found[i].Node = l.o.Node
	}
	a.Rejections = f.found
	return a, nil
}

// sizeOf returns the total size of the files in bytes.
func sizeOf(list []file) (total int64) {
	for _, one := range list {
		total += one.size
	}
	return total
}

// narrowBounds restricts the time bounds to the query's period, and to times from oldest onward.
func (s *scanner) narrowBounds(oldest time.Time) {
	if s.Before == 0 {
		s.Before = math.MaxInt64
	}
	from, until := s.Query.Between()
	if from.After(oldest) {
		oldest = from
	}
	s.After = max(s.After, oldest.UnixMicro()-1)
	if !until.IsZero() {
		s.Before = min(s.Before, until.UnixMicro())
	}
}

// full reports whether the search has reached its limit.
func (s *scanner) full() bool { return len(s.found) >= s.Limit }

// searchFile decompresses and searches the blocks of one file, in the requested order.
func (s *scanner) searchFile(ctx context.Context, from *files, one file) error {
	blocks, err := from.blocks(one)
	if !s.Oldest {
		slices.Reverse(blocks)
	}
	for _, block := range blocks {
		if err != nil || s.full() {
			break
		}
		if s.lines, err = s2.Decode(s.lines[:cap(s.lines)], block); err == nil {
			s.searchLines(s.lines)
			err = ctx.Err()
		}
	}
	return err
}

// searchLines collects the matching lines. Each match narrows the time bounds, so that a line that moves from
// the buffer to a file during the search is not found twice.
func (s *scanner) searchLines(lines []byte) {
	candidates := s.candidates(lines)
	if !s.Oldest {
		slices.Reverse(candidates)
	}
	for _, line := range candidates {
		at := lineTime(line)
		if s.full() || at <= s.After || at >= s.Before {
			continue
		}
		r := parseLine(line)
		r.Discarded = s.discards
		if !r.matches(s.Query) {
			continue
		}
		s.found = append(s.found, r)
		if s.Oldest {
			s.After = at
		} else {
			s.Before = at
		}
	}
}

// candidates returns the lines that contain the needle, without their newlines.
func (s *scanner) candidates(lines []byte) (list [][]byte) {
	in := lines
	if len(s.needle) > 0 {
		s.lower = lowerASCII(s.lower, lines)
		in = s.lower
	}
	for from := 0; from < len(lines); {
		i := bytes.Index(in[from:], s.needle)
		if i < 0 {
			break
		}
		begin := from + bytes.LastIndexByte(in[from:from+i], '\n') + 1
		from += i + bytes.IndexByte(in[from+i:], '\n') + 1
		list = append(list, lines[begin:from-1])
	}
	return list
}

// lowerASCII copies text into the buffer into, with A to Z in lowercase. It converts eight bytes at a time,
// because a search spends most of its time here.
func lowerASCII(into, text []byte) []byte {
	const each = 0x0101010101010101
	into = append(append(into[:0], text...), "\x00\x00\x00\x00\x00\x00\x00"...)
	for rest := into; len(rest) >= 8; rest = rest[8:] {
		w := binary.LittleEndian.Uint64(rest)
		low := w & (0x7f * each)
		capitals := (low + (0x80-'A')*each) &^ (low + (0x7f-'Z')*each) &^ w & (0x80 * each)
		binary.LittleEndian.PutUint64(rest, w|capitals>>2)
	}
	return into[:len(text)]
}
