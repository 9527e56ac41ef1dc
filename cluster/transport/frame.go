package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// An append and its response are one frame each, on a connection reserved for appends:
//
//	+--------+-------------------------------------------------+--------------+
//	| length | append: header, term, previous index and term,  | the entries' |
//	| 4 BE   | commit index, number of entries, and for each:  | data         |
//	|        | type, term, index, append time, extensions,     |              |
//	|        | length of data                                  |              |
//	+--------+-------------------------------------------------+--------------+
//	| length | response: header, term, last index, 1 for success,             |
//	| 4 BE   | 1 for no retry backoff, error text                             |
//	+--------+----------------------------------------------------------------+
//
// length counts the bytes that follow it, and its highest bit marks an extended frame (form.go). A header is
// the protocol version, ID and address. Numbers are uvarints, and strings are prefixed with their length. The
// append time is in Unix nanoseconds, or 0 if unset. Any change requires a new format version (see
// Options.Framed).
const (
	// frameLimit limits a frame. An append has at most appendLimit bytes, or a single entry of at most 1 MiB
	// (group.MaxEntry).
	frameLimit = 2 * appendLimit
	// maxEntries is the largest number of entries per append that Raft can be configured for.
	mostEntries = 1024
)

var errMalformed = errors.New("malformed frame")

// readFrame reads a plain frame and returns its body. It rejects an extended frame.
func readFrame(r io.Reader) ([]byte, error) {
	frame, formed, err := readAny(r)
	if formed {
		return nil, fmt.Errorf("%w: unexpected encoding field", errMalformed)
	}
	return frame, err
}

// readAnyFrame reads a plain or extended frame. formed reports whether it is extended.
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

// finishFrame writes the length into the first 4 bytes of frame. data is the number of bytes that will be sent
// after it as part of the same frame.
func finish(frame []byte, data int) []byte {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4+data))
	return frame
}

// encodeRequest encodes an append into b, except for the data of its entries, which the caller sends next.
func putRequest(b []byte, r *raft.AppendEntriesRequest) []byte {
	data := 0
	for _, e := range r.Entries {
		data += len(e.Data)
	}
	return finish(putFields(append(b[:0], 0, 0, 0, 0), r), data)
}

// appendRequestFields appends the fields of an append to b, without the entries' data.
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

// decodeRequest decodes an append. Its entries alias frame, to avoid copying their data.
func requestOf(frame []byte) (*raft.AppendEntriesRequest, error) {
	f := fields{rest: frame}
	return f.request(nil)
}

// readRequest decodes an append from which the data of the entries in absent has been omitted. It fills in
// their entry and length fields.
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

// encodeResponse encodes Raft's response to an append as a frame, reusing b.
func putAnswer(b []byte, a raft.RPCResponse) []byte {
	r, ok := a.Response.(*raft.AppendEntriesResponse)
	if !ok { // the response has only an error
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

// decodeResponse decodes a response into r. remoteErr is the error that the peer returned, and err reports a
// malformed frame.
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

// appendHeader appends an encoded RPC header to b.
func putHeader(b []byte, h raft.RPCHeader) []byte {
	return putText(putText(putNumbers(b, uint64(h.ProtocolVersion)), h.ID), h.Addr)
}

// appendUvarints appends each value to b as a uvarint.
func putNumbers(b []byte, all ...uint64) []byte {
	for _, v := range all {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// appendString appends text to b, prefixed with its length.
func putText(b, text []byte) []byte { return append(putNumbers(b, uint64(len(text))), text...) }

func bit(v bool) uint64 {
	if v {
		return 1
	}
	return 0
}

// fieldReader reads the fields of a frame. Missing fields read as zero, and make finish fail.
type fields struct {
	rest  []byte
	short bool
}

// readHeader reads an RPC header.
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

// readString reads a length-prefixed string.
func (f *fields) text() []byte { return f.bytes(f.number()) }

// readBytes returns the next n bytes without copying them.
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

// finish returns an error if a field was missing or unread bytes remain.
func (f *fields) end() error {
	if f.short || len(f.rest) > 0 {
		return fmt.Errorf("%w: the fields do not match the frame length", errMalformed)
	}
	return nil
}
