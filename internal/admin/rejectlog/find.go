package rejectlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"

	"quorumta/queue/search/words"
)

// request asks one node for refusals.
type request struct {
	Query words.Query `json:"query"`
	// After and Before bound their times, in microseconds; 0: no bound.
	After  int64 `json:"after,omitempty"`
	Before int64 `json:"before,omitempty"`
	// Oldest has the oldest come first, not the newest.
	Oldest bool `json:"oldest,omitempty"`
	Limit  int  `json:"limit"`
}

// answer is what one node has found, and from when on it has all.
type answer struct {
	Refusals []Refusal `json:"refusals"`
	Since    time.Time `json:"since"`
	// Off: the node keeps none.
	Off bool `json:"off,omitempty"`
	// Through is a time up to which there are no others, where the oldest were asked for.
	Through int64 `json:"through,omitempty"`
}

// finding is a search through the lines of a node.
type finding struct {
	request
	needle []byte
	found  []Refusal
	// lines and lower are memory that is used again.
	lines, lower []byte
}

// here answers from this node's files.
func (l *Log) here(ctx context.Context, q request) (answer, error) {
	l.mu.Lock()
	waiting, newest := l.waiting, l.newest
	l.mu.Unlock()
	list := l.files.all() // they have all that does not wait
	a := answer{Since: l.o.Now().Add(-l.o.Keep), Off: l.o.Keep <= 0}
	if total := sizeOf(list); total > l.files.most-2*fileBytes && list[0].first > a.Since.UnixMicro() {
		a.Since = time.UnixMicro(list[0].first) // older ones have given way
	}
	f := finding{request: q, needle: []byte(needle(q.Query))}
	f.bound(a.Since)
	if newest > 0 { // what comes meanwhile is for the next search
		f.Before = min(f.Before, newest+1)
	}
	if a.Off || !possible(q.Query) || newest > 0 && newest <= f.After {
		return a, nil
	}
	if !q.Oldest {
		f.search(waiting)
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
		if f.search(waiting); !f.full() {
			a.Through = newest
		}
	}
	for i := range f.found {
		f.found[i].Node = l.o.Node
	}
	a.Refusals = f.found
	return a, nil
}

func sizeOf(list []file) (total int64) {
	for _, one := range list {
		total += one.size
	}
	return total
}

// bound narrows the times to those of the query, and to what is kept.
func (f *finding) bound(kept time.Time) {
	if f.Before == 0 {
		f.Before = math.MaxInt64
	}
	from, until := f.Query.Between()
	if from.After(kept) {
		kept = from
	}
	f.After = max(f.After, kept.UnixMicro()-1)
	if !until.IsZero() {
		f.Before = min(f.Before, until.UnixMicro())
	}
}

func (f *finding) full() bool { return len(f.found) >= f.Limit }

func (f *finding) searchFile(ctx context.Context, from *files, one file) error {
	blocks, err := from.blocks(one)
	if !f.Oldest {
		slices.Reverse(blocks)
	}
	for _, block := range blocks {
		if err != nil || f.full() {
			break
		}
		if f.lines, err = s2.Decode(f.lines[:cap(f.lines)], block); err == nil {
			f.search(f.lines)
			err = ctx.Err()
		}
	}
	return err
}

// search goes through lines. Each one that is found bounds the times, so that one which waited a moment
// ago, and is in a file now, is not found twice.
func (f *finding) search(lines []byte) {
	candidates := f.candidates(lines)
	if !f.Oldest {
		slices.Reverse(candidates)
	}
	for _, line := range candidates {
		at := timeOf(line)
		if f.full() || at <= f.After || at >= f.Before {
			continue
		}
		r := parseLine(line)
		if !r.fits(f.Query) {
			continue
		}
		f.found = append(f.found, r)
		if f.Oldest {
			f.After = at
		} else {
			f.Before = at
		}
	}
}

// candidates are the lines that have the needle, without their ends.
func (f *finding) candidates(lines []byte) (list [][]byte) {
	in := lines
	if len(f.needle) > 0 {
		f.lower = lowerASCII(f.lower, lines)
		in = f.lower
	}
	for from := 0; from < len(lines); {
		i := bytes.Index(in[from:], f.needle)
		if i < 0 {
			break
		}
		begin := from + bytes.LastIndexByte(in[from:from+i], '\n') + 1
		from += i + bytes.IndexByte(in[from+i:], '\n') + 1
		list = append(list, lines[begin:from-1])
	}
	return list
}

// lowerASCII is a text of the same length with A to Z in lower case, in the memory of another one. It
// takes eight octets at a time: a search spends most of its time here.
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
