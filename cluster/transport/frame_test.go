package transport

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// sampleAppend returns an append that uses every field.
func sampleAppend() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		ProtocolVersion: 3, ID: []byte("n1/i"), Addr: []byte("n1/i"),
		Term: 5, PrevLogEntry: 9, PrevLogTerm: 4, LeaderCommitIndex: 8,
		Entries: []*raft.Log{
			{Index: 10, Term: 4, Type: raft.LogCommand, Data: []byte("first"), AppendedAt: time.Unix(7, 8).UTC()},
			{Index: 11, Term: 5, Type: raft.LogNoop},
			{Index: 12, Term: 5, Type: raft.LogConfiguration, Data: []byte("third"), Extensions: []byte("ext")},
		},
	}
}

// frameOf returns an append's complete frame.
func frameOf(r *raft.AppendEntriesRequest) []byte {
	b := encodeRequest(nil, r)
	for _, e := range r.Entries {
		b = append(b, e.Data...)
	}
	return b
}

func readRequest(b []byte) (*raft.AppendEntriesRequest, error) {
	frame, err := readFrame(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	return decodeRequest(frame)
}

func TestRequestEncodingRoundTrips(t *testing.T) {
	for _, want := range []*raft.AppendEntriesRequest{sampleAppend(), heartbeat(5), {}} {
		if got, err := readRequest(frameOf(want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the request %+v was decoded as %+v, %v", want, got, err)
		}
	}
}

func TestResponseEncodingRoundTrips(t *testing.T) {
	header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n2/i"), Addr: []byte("n2/i")}
	for _, want := range []raft.RPCResponse{
		{Response: &raft.AppendEntriesResponse{RPCHeader: header, Term: 5, LastLog: 12, Success: true}},
		{Response: &raft.AppendEntriesResponse{NoRetryBackoff: true}, Error: errors.New("no")},
		{Error: errors.New("not at all")},
	} {
		frame, err := readFrame(bytes.NewReader(encodeResponse(nil, want)))
		if err != nil {
			t.Fatal(err)
		}
		got := raft.AppendEntriesResponse{Term: 99}
		remoteErr, err := decodeResponse(frame, &got)
		if r, ok := want.Response.(*raft.AppendEntriesResponse); err != nil || (ok && !reflect.DeepEqual(&got, r)) || (!ok && got.Term != 0) {
			t.Errorf("the response %+v was decoded as %+v, %v", want.Response, got, err)
		}
		if (remoteErr == nil) != (want.Error == nil) || (remoteErr != nil && remoteErr.Error() != want.Error.Error()) {
			t.Errorf("the error %v was decoded as %v", want.Error, remoteErr)
		}
	}
}

// Truncated and overlong frames are rejected.
func TestMalformedAppendsAreRejected(t *testing.T) {
	whole := frameOf(sampleAppend())
	for n := range whole {
		if _, err := readRequest(whole[:n]); err == nil {
			t.Errorf("decoding %d of %d bytes succeeded, want an error", n, len(whole))
		}
		if n >= 4 { // the length is consistent, but fields are missing
			if _, err := decodeRequest(whole[4:n]); !errors.Is(err, errMalformed) {
				t.Errorf("decodeRequest() of %d of %d bytes = %v, want errMalformed", n, len(whole), err)
			}
		}
	}
	if _, err := decodeRequest(append(whole[4:], 0)); !errors.Is(err, errMalformed) {
		t.Errorf("decodeRequest() with an extra byte = %v, want errMalformed", err)
	}
	// An oversized length is rejected without waiting for the data.
	if _, err := readFrame(bytes.NewReader([]byte{0xff, 0, 0, 0})); !errors.Is(err, errMalformed) {
		t.Errorf("readFrame() with a huge length = %v, want errMalformed", err)
	}
}

// Any frame that decodes survives a round trip.
func FuzzRequest(f *testing.F) {
	f.Add(frameOf(sampleAppend())[4:])
	f.Add(frameOf(heartbeat(5))[4:])
	f.Add([]byte{3, 0, 0, 1, 1, 1, 1, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, frame []byte) {
		got, err := decodeRequest(frame)
		if err != nil {
			if !errors.Is(err, errMalformed) {
				t.Errorf("decodeRequest() = %v, want nil or errMalformed", err)
			}
			return
		}
		again, err := readRequest(frameOf(got))
		if err != nil || !reflect.DeepEqual(got, again) {
			t.Errorf("the request %+v was decoded again as %+v, %v", got, again, err)
		}
	})
}

func FuzzAnswer(f *testing.F) {
	f.Add(encodeResponse(nil, raft.RPCResponse{Response: &raft.AppendEntriesResponse{Term: 5, Success: true}, Error: errors.New("no")})[4:])
	f.Fuzz(func(t *testing.T, frame []byte) {
		var r raft.AppendEntriesResponse
		if _, err := decodeResponse(frame, &r); err != nil && !errors.Is(err, errMalformed) {
			t.Errorf("decodeResponse() = %v, want nil or errMalformed", err)
		}
	})
}
