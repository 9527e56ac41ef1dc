package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// An append and its answer are a frame each, on a connection that carries nothing
// else:
//
//	+--------+-------------------------------------------------+--------------+
//	| length | append: header, term, previous index and term,  | the entries' |
//	| 4 BE   | commit index, number of entries, and for each:  | data         |
//	|        | type, term, index, appended at, extensions,     |              |
//	|        | length of data                                  |              |
//	+--------+-------------------------------------------------+--------------+
//	| length | answer: header, term, last index, 1 for success, 1 for no pause, |
//	| 4 BE   | error                                                            |
//	+--------+------------------------------------------------------------------+
//
// length is that of what follows it, and its highest bit says that a form comes first
// (form.go). A header is protocol version, id and address.
// Numbers are uvarints, texts have their length before them; appended at is in
// nanoseconds since 1970, and 0 where there is no such time. A change of it is a
// new level of the cluster's format (Options.Framed).
const (
	// frameLimit bounds a frame: an append has at most appendLimit bytes, or one
	// entry, which is at most 1 MiB by itself (group.MaxEntry).
	frameLimit = 2 * appendLimit
	// mostEntries is as many as Raft can be told to send at once.
	mostEntries = 1024
)

var errMalformed = errors.New("malformed frame")

// readFrame reads a frame. The entries of an append are pieces of it, so that their
// data are not copied.
func readFrame(r io.Reader) ([]byte, error) {
	frame, formed, err := readAny(r)
	if formed {
		return nil, fmt.Errorf("%w: unexpected encoding field", errMalformed)
	}
	return frame, err
}

// readAny reads a frame that may have a form (form.go).
func readAny(r io.Reader) (frame []byte, formed bool, err error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, false, err
	}
	n := binary.BigEndian.Uint32(length[:])
	formed = n&formedBit != 0
	if n &^= formedBit; n > frameLimit {
		return nil, false, fmt.Errorf("%w: %d bytes", errMalformed, n)
	}
	frame = make([]byte, n)
	_, err = io.ReadFull(r, frame)
	return frame, formed, err
}

// finish puts the length before a frame that has room for it; data are to follow.
func finish(frame []byte, data int) []byte {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4+data))
	return frame
}

// putRequest encodes an append into b, but for the data of its entries.
func putRequest(b []byte, r *raft.AppendEntriesRequest) []byte {
	data := 0
	for _, e := range r.Entries {
		data += len(e.Data)
	}
	return finish(putFields(append(b[:0], 0, 0, 0, 0), r), data)
}

// putFields appends the fields of an append.
func putFields(b []byte, r *raft.AppendEntriesRequest) []byte {
	b = putHeader(b, r.RPCHeader)
	b = putNumbers(b, r.Term, r.PrevLogEntry, r.PrevLogTerm, r.LeaderCommitIndex, uint64(len(r.Entries)))
	for _, e := range r.Entries {
		var at int64
		if !e.AppendedAt.IsZero() {
			at = e.AppendedAt.UnixNano()
		}
		b = putNumbers(b, uint64(e.Type), e.Term, e.Index, uint64(at))
		b = putText(b, e.Extensions)
		b = putNumbers(b, uint64(len(e.Data)))
	}
	return b
}

// requestOf decodes an append, whose entries are pieces of the frame.
func requestOf(frame []byte) (*raft.AppendEntriesRequest, error) {
	f := fields{rest: frame}
	return f.request(nil)
}

// request decodes an append. The data of the entries in absent are not there; it learns
// how long they are.
func (f *fields) request(absent []missing) (*raft.AppendEntriesRequest, error) {
	r := &raft.AppendEntriesRequest{
		RPCHeader: f.header(), Term: f.number(),
		PrevLogEntry: f.number(), PrevLogTerm: f.number(), LeaderCommitIndex: f.number(),
	}
	count := f.number()
	if count > mostEntries {
		return nil, fmt.Errorf("%w: %d entries", errMalformed, count)
	}
	entries, lengths := make([]raft.Log, count), make([]uint64, count)
	for i := range entries {
		e := &entries[i]
		e.Type, e.Term, e.Index = raft.LogType(f.number()), f.number(), f.number()
		if at := int64(f.number()); at != 0 {
			e.AppendedAt = time.Unix(0, at).UTC()
		}
		e.Extensions, lengths[i] = f.text(), f.number()
		r.Entries = append(r.Entries, e)
	}
	for i := range entries {
		if len(absent) > 0 && absent[0].at == uint64(i) {
			absent[0].entry, absent[0].length = &entries[i], lengths[i]
			absent = absent[1:]
			continue
		}
		entries[i].Data = f.bytes(lengths[i])
	}
	if len(absent) > 0 {
		f.short = true
	}
	return r, f.end()
}

// putAnswer encodes what Raft answers to an append into b.
func putAnswer(b []byte, a raft.RPCResponse) []byte {
	r, ok := a.Response.(*raft.AppendEntriesResponse)
	if !ok { // there is an error alone
		r = &raft.AppendEntriesResponse{}
	}
	text := ""
	if a.Error != nil {
		text = a.Error.Error()
	}
	b = putHeader(append(b[:0], 0, 0, 0, 0), r.RPCHeader)
	b = putNumbers(b, r.Term, r.LastLog, bit(r.Success), bit(r.NoRetryBackoff))
	return finish(putText(b, []byte(text)), 0)
}

// answerOf decodes an answer into r, and returns the error that is in it.
func answerOf(frame []byte, r *raft.AppendEntriesResponse) (said, err error) {
	f := fields{rest: frame}
	*r = raft.AppendEntriesResponse{
		RPCHeader: f.header(), Term: f.number(), LastLog: f.number(),
		Success: f.number() == 1, NoRetryBackoff: f.number() == 1,
	}
	if text := f.text(); len(text) > 0 {
		said = errors.New(string(text))
	}
	return said, f.end()
}

func putHeader(b []byte, h raft.RPCHeader) []byte {
	return putText(putText(putNumbers(b, uint64(h.ProtocolVersion)), h.ID), h.Addr)
}

func putNumbers(b []byte, all ...uint64) []byte {
	for _, v := range all {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func putText(b, text []byte) []byte { return append(putNumbers(b, uint64(len(text))), text...) }

func bit(v bool) uint64 {
	if v {
		return 1
	}
	return 0
}

// fields are those of a frame that are still to be read. What is not there reads as
// zero, and end tells.
type fields struct {
	rest  []byte
	short bool
}

func (f *fields) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(f.number()), ID: f.text(), Addr: f.text()}
}

func (f *fields) number() uint64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 {
		f.rest, f.short = nil, true
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

func (f *fields) text() []byte { return f.bytes(f.number()) }

func (f *fields) bytes(n uint64) []byte {
	switch {
	case n == 0:
		return nil
	case n > uint64(len(f.rest)):
		f.rest, f.short = nil, true
		return nil
	}
	b := f.rest[:n:n]
	f.rest = f.rest[n:]
	return b
}

// end fails unless the frame had all fields, and nothing more.
func (f *fields) end() error {
	if f.short || len(f.rest) > 0 {
		return fmt.Errorf("%w: the fields do not match the frame length", errMalformed)
	}
	return nil
}
