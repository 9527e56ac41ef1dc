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

// searchRequest is a search of one node's rejections.
type searchRequest struct {
	Query syntax.Query `json:"query"`
	// After and Before are exclusive time bounds in Unix microseconds. 0 means no bound.
	After  int64 `json:"after,omitempty"`
	Before int64 `json:"before,omitempty"`
	// OldestFirst returns the oldest matches first instead of the newest.
	OldestFirst bool `json:"oldest,omitempty"`
	Limit       int  `json:"limit"`
}

// searchResponse holds one node's matches, and the time from which its log is complete.
type searchResponse struct {
	Rejections []Rejection `json:"refusals"`
	Since      time.Time   `json:"since"`
	// Disabled means that the node keeps no rejections.
	Disabled bool `json:"off,omitempty"`
	// Unlisted is as in SearchResult. It is not set for OldestFirst.
	Unlisted int `json:"unlisted,omitempty"`
	// Through is a time up to which there are no further matches. It is set only for OldestFirst.
	Through int64 `json:"through,omitempty"`
}

// scanner is the state of a search through one node's log lines.
type scanner struct {
	searchRequest
	discards bool
	needle   []byte
	found    []Rejection
	unlisted int
	// lines and lower are reusable buffers.
	lines, lower []byte
}

// searchLocal searches this node's files and unwritten lines.
func (l *Log) searchLocal(ctx context.Context, q searchRequest) (searchResponse, error) {
	l.mu.Lock()
	buffered := l.buffered
	newest := l.newest
	pending := l.pendingSummariesLocked()
	l.mu.Unlock()
	list := l.files.all() // the files hold everything that is not in buffered
	period, _ := l.o.Retention()
	response := searchResponse{Since: l.o.Now().Add(-period), Disabled: period <= 0}
	if total := totalSize(list); total > l.files.maxSize-2*maxFileBytes && list[0].first > response.Since.UnixMicro() {
		response.Since = time.UnixMicro(list[0].first) // older files were deleted to save space
	}
	search := scanner{searchRequest: q, discards: l.o.Discards, needle: []byte(longestLiteral(q.Query))}
	search.narrowBounds(response.Since)
	for i := range pending {
		search.countUnlisted(&pending[i], pending[i].Count)
	}
	response.Unlisted = search.unlisted
	if newest > 0 { // leave newer rejections to the next search
		search.Before = min(search.Before, newest+1)
	}
	if response.Disabled || !l.canMatch(q.Query) || (newest > 0 && newest <= search.After) {
		return response, nil
	}
	if !q.OldestFirst {
		search.searchLines(buffered)
		slices.Reverse(list)
	}
	for _, file := range list {
		if search.isFull() || file.last <= search.After || file.first >= search.Before {
			continue
		}
		if err := search.searchFile(ctx, &l.files, file); err != nil {
			return response, err
		}
	}
	if q.OldestFirst {
		search.searchLines(buffered)
		if !search.isFull() {
			response.Through = newest
		}
	}
	for i := range search.found {
		search.found[i].Node = l.o.Node
	}
	response.Rejections = search.found
	response.Unlisted = search.unlisted
	return response, nil
}

// totalSize returns the total size of the files in bytes.
func totalSize(list []logFile) (total int64) {
	for _, logged := range list {
		total += logged.size
	}
	return total
}

// narrowBounds restricts the time bounds to the query's period, and to times from oldest onward.
func (s *scanner) narrowBounds(oldest time.Time) {
	if s.Before == 0 {
		s.Before = math.MaxInt64
	}
	from, until := s.Query.TimeRange()
	if from.After(oldest) {
		oldest = from
	}
	s.After = max(s.After, oldest.UnixMicro()-1)
	if !until.IsZero() {
		s.Before = min(s.Before, until.UnixMicro())
	}
}

// isFull reports whether the search has reached its limit.
func (s *scanner) isFull() bool { return len(s.found) >= s.Limit }

// searchFile decompresses and searches the blocks of one file, in the requested order.
func (s *scanner) searchFile(ctx context.Context, from *fileSet, logged logFile) error {
	blocks, err := from.blocks(logged)
	if !s.OldestFirst {
		slices.Reverse(blocks)
	}
	for _, block := range blocks {
		if err != nil || s.isFull() {
			break
		}
		s.lines, err = s2.Decode(s.lines[:cap(s.lines)], block)
		if err == nil {
			s.searchLines(s.lines)
			err = ctx.Err()
		}
	}
	return err
}

// searchLines collects the matching lines. Each match narrows the time bounds, so that a line that moves from
// the buffer to a file during the search is not found twice.
func (s *scanner) searchLines(lines []byte) {
	s.searchSummaries(lines)
	candidates := s.candidates(lines)
	if !s.OldestFirst {
		slices.Reverse(candidates)
	}
	for _, line := range candidates {
		at := lineTime(line)
		if s.isFull() || at <= s.After || at >= s.Before {
			continue
		}
		r := parseLine(line)
		r.Discarded = s.discards
		if !r.matches(s.Query) {
			continue
		}
		s.found = append(s.found, r)
		if s.OldestFirst {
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

// lowerASCII copies text into the buffer dst, with A to Z in lowercase. It converts eight bytes at a time,
// because a search spends most of its time here.
func lowerASCII(dst, text []byte) []byte {
	const eachByte = 0x0101010101010101
	// The padding lets the loop read the last bytes as a whole word.
	dst = append(append(dst[:0], text...), "\x00\x00\x00\x00\x00\x00\x00"...)
	for rest := dst; len(rest) >= 8; rest = rest[8:] {
		w := binary.LittleEndian.Uint64(rest)
		low := w & (0x7f * eachByte)
		// Set bit 7 of each ASCII byte from 'A' to 'Z'. Shifted right by 2, that is the lowercase bit, 0x20.
		capitals := (low + (0x80-'A')*eachByte) &^ (low + (0x7f-'Z')*eachByte) &^ w & (0x80 * eachByte)
		binary.LittleEndian.PutUint64(rest, w|capitals>>2)
	}
	return dst[:len(text)]
}
