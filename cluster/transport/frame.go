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
// length counts the bytes that follow it, and its highest bit marks an extended frame (extended.go). A header is
// the protocol version, ID and address. Numbers are uvarints, and strings are prefixed with their length. The
// append time is in Unix nanoseconds, or 0 if unset. Any change requires a new format version.
const (
	// frameLimit limits a frame. An append has at most appendLimit bytes, or a single entry of at most 1 MiB
	// (group.MaxEntry).
	frameLimit = 2 * appendLimit
	// maxEntries is the largest number of entries per append that Raft can be configured for.
	maxEntries = 1024
)

var errMalformed = errors.New("malformed Raft message from another node")

// readFrame reads a plain frame and returns its body. It rejects an extended frame.
func readFrame(r io.Reader) ([]byte, error) {
	frame, extended, err := readAnyFrame(r)
	if extended {
		return nil, fmt.Errorf("%w: it uses an unexpected encoding", errMalformed)
	}
	return frame, err
}

// readAnyFrame reads a plain or extended frame. formed reports whether it is extended.
func readAnyFrame(r io.Reader) (frame []byte, extended bool, err error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, false, err
	}
	n := binary.BigEndian.Uint32(length[:])
	extended = n&extendedBit != 0
	n &^= extendedBit
	if n > frameLimit {
		return nil, false, fmt.Errorf("%w: its size (%d bytes) exceeds the limit", errMalformed, n)
	}
	frame = make([]byte, n)
	_, err = io.ReadFull(r, frame)
	return frame, extended, err
}

// finishFrame writes the length into the first 4 bytes of frame. dataLen is the number of bytes that will be sent
// after it as part of the same frame.
func finishFrame(frame []byte, dataLen int) []byte {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4+dataLen))
	return frame
}

// encodeRequest encodes an append into b, except for the data of its entries, which the caller sends next.
func encodeRequest(b []byte, r *raft.AppendEntriesRequest) []byte {
	data := 0
	for _, e := range r.Entries {
		data += len(e.Data)
	}
	return finishFrame(appendRequestFields(append(b[:0], 0, 0, 0, 0), r), data)
}

// appendRequestFields appends the fields of an append to b, without the entries' data.
func appendRequestFields(b []byte, r *raft.AppendEntriesRequest) []byte {
	b = appendHeader(b, r.RPCHeader)
	b = appendUvarints(b, r.Term, r.PrevLogEntry, r.PrevLogTerm, r.LeaderCommitIndex, uint64(len(r.Entries)))
	for _, e := range r.Entries {
		var at int64
		if !e.AppendedAt.IsZero() {
			at = e.AppendedAt.UnixNano()
		}
		b = appendUvarints(b, uint64(e.Type), e.Term, e.Index, uint64(at))
		b = appendString(b, e.Extensions)
		b = appendUvarints(b, uint64(len(e.Data)))
	}
	return b
}

// decodeRequest decodes an append. Its entries alias frame, to avoid copying their data.
func decodeRequest(frame []byte) (*raft.AppendEntriesRequest, error) {
	f := fieldReader{rest: frame}
	return f.readRequest(nil)
}

// readRequest decodes an append from which the data of the entries in absent has been omitted. It fills in
// their entry and length fields.
func (f *fieldReader) readRequest(omitted []omittedEntry) (*raft.AppendEntriesRequest, error) {
	r := &raft.AppendEntriesRequest{
		RPCHeader: f.readHeader(), Term: f.readUvarint(),
		PrevLogEntry: f.readUvarint(), PrevLogTerm: f.readUvarint(), LeaderCommitIndex: f.readUvarint(),
	}
	count := f.readUvarint()
	if count > maxEntries {
		return nil, fmt.Errorf("%w: it has too many log entries (%d)", errMalformed, count)
	}
	entries := make([]raft.Log, count)
	lengths := make([]uint64, count)
	for i := range entries {
		e := &entries[i]
		e.Type = raft.LogType(f.readUvarint())
		e.Term = f.readUvarint()
		e.Index = f.readUvarint()
		if at := int64(f.readUvarint()); at != 0 {
			e.AppendedAt = time.Unix(0, at).UTC()
		}
		e.Extensions = f.readString()
		lengths[i] = f.readUvarint()
		r.Entries = append(r.Entries, e)
	}
	for i := range entries {
		if len(omitted) > 0 && omitted[0].position == uint64(i) {
			omitted[0].entry = &entries[i]
			omitted[0].length = lengths[i]
			omitted = omitted[1:]
			continue
		}
		entries[i].Data = f.readBytes(lengths[i])
	}
	if len(omitted) > 0 {
		f.truncated = true
	}
	return r, f.finish()
}

// encodeResponse encodes Raft's response to an append as a frame, reusing b.
func encodeResponse(b []byte, response raft.RPCResponse) []byte {
	r, ok := response.Response.(*raft.AppendEntriesResponse)
	if !ok { // the response has only an error
		r = &raft.AppendEntriesResponse{}
	}
	text := ""
	if response.Error != nil {
		text = response.Error.Error()
	}
	b = appendHeader(append(b[:0], 0, 0, 0, 0), r.RPCHeader)
	b = appendUvarints(b, r.Term, r.LastLog, boolToUint(r.Success), boolToUint(r.NoRetryBackoff))
	return finishFrame(appendString(b, []byte(text)), 0)
}

// decodeResponse decodes a response into r. remoteErr is the error that the peer returned, and err reports a
// malformed frame.
func decodeResponse(frame []byte, r *raft.AppendEntriesResponse) (remoteErr, err error) {
	f := fieldReader{rest: frame}
	*r = raft.AppendEntriesResponse{
		RPCHeader: f.readHeader(), Term: f.readUvarint(), LastLog: f.readUvarint(),
		Success: f.readUvarint() == 1, NoRetryBackoff: f.readUvarint() == 1,
	}
	if text := f.readString(); len(text) > 0 {
		remoteErr = errors.New(string(text))
	}
	return remoteErr, f.finish()
}

// appendHeader appends an encoded RPC header to b.
func appendHeader(b []byte, h raft.RPCHeader) []byte {
	return appendString(appendString(appendUvarints(b, uint64(h.ProtocolVersion)), h.ID), h.Addr)
}

// appendUvarints appends each value to b as a uvarint.
func appendUvarints(b []byte, all ...uint64) []byte {
	for _, v := range all {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// appendString appends text to b, prefixed with its length.
func appendString(b, text []byte) []byte {
	return append(appendUvarints(b, uint64(len(text))), text...)
}

func boolToUint(v bool) uint64 {
	if v {
		return 1
	}
	return 0
}

// fieldReader reads the fields of a frame. Missing fields read as zero, and make finish fail.
type fieldReader struct {
	rest      []byte
	truncated bool
}

// readHeader reads an RPC header.
func (f *fieldReader) readHeader() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(f.readUvarint()), ID: f.readString(), Addr: f.readString()}
}

func (f *fieldReader) readUvarint() uint64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 {
		f.rest = nil
		f.truncated = true
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

// readString reads a length-prefixed string.
func (f *fieldReader) readString() []byte { return f.readBytes(f.readUvarint()) }

// readBytes returns the next n bytes without copying them.
func (f *fieldReader) readBytes(n uint64) []byte {
	switch {
	case n == 0:
		return nil
	case n > uint64(len(f.rest)):
		f.rest = nil
		f.truncated = true
		return nil
	}
	b := f.rest[:n:n]
	f.rest = f.rest[n:]
	return b
}

// finish returns an error if a field was missing or unread bytes remain.
func (f *fieldReader) finish() error {
	if f.truncated || len(f.rest) > 0 {
		return fmt.Errorf("%w: its contents do not match its declared length", errMalformed)
	}
	return nil
}
