package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"testing"
)

// text is a backup source with fixed content.
type text []byte

// Size implements backup.Source.
func (s text) Size() (int64, error) { return int64(len(s)), nil }

// WriteTo implements backup.Source.
func (s text) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, bytes.NewReader(s)) }

func TestSnapshotIsReadInOrderAndLastReadRepeats(t *testing.T) {
	a := &Service{exports: exports{open: map[string]*export{}}}
	whole := bytes.Repeat([]byte("0123456789"), chunkBytes/8)
	returned := make(chan struct{})
	l, err := a.exports.add(text(whole), int64(len(whole)), func() { close(returned) })
	if err != nil {
		t.Fatal(err)
	}
	read := func(offset int) ([]byte, error) {
		return a.handleRead(t.Context(), binary.BigEndian.AppendUint64([]byte(l.ID), uint64(offset)))
	}
	var got []byte
	for len(got) < len(whole) {
		part, err := read(len(got))
		if err != nil {
			t.Fatal(err)
		}
		again, err := read(len(got))
		if err != nil || !bytes.Equal(part, again) {
			t.Fatalf("repeating a read returned error %v, want the same bytes", err)
		}
		got = append(got, part...)
	}
	if !bytes.Equal(got, whole) {
		t.Error("the bytes read differ from the source")
	}
	if part, err := read(len(got)); err != nil || len(part) > 0 {
		t.Errorf("read at the end = %d bytes, %v; want 0, nil", len(part), err)
	}
	<-returned
	if _, err := read(0); err == nil || len(a.exports.open) > 0 {
		t.Error("the snapshot is still readable after the final read")
	}
}

func TestOutOfOrderSnapshotReadFails(t *testing.T) {
	a := &Service{exports: exports{open: map[string]*export{}}}
	returned := make(chan struct{})
	l, err := a.exports.add(text("0123456789"), 10, func() { close(returned) })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.handleRead(t.Context(), binary.BigEndian.AppendUint64([]byte(l.ID), 5)); err == nil {
		t.Error("a read that skips bytes succeeded, want an error")
	}
	<-returned // an out-of-order read releases the snapshot
}

// TestCloseReleasesSnapshots checks that a slow reader cannot delay shutdown, and that no new backup starts
// afterward.
func TestCloseReleasesSnapshots(t *testing.T) {
	a := &Service{exports: exports{open: map[string]*export{}}}
	if err := a.addPin(); err != nil {
		t.Fatal(err)
	}
	whole := text(bytes.Repeat([]byte("x"), 3*chunkBytes))
	if _, err := a.exports.add(whole, int64(len(whole)), a.pinned.Done); err != nil {
		t.Fatal(err)
	}
	a.Close()
	if len(a.exports.open) > 0 {
		t.Error("a snapshot is still open after Close")
	}
	if _, err := a.exports.add(whole, 1, func() {}); !errors.Is(err, errClosed) {
		t.Errorf("add() after Close = %v, want ErrClosed", err)
	}
	if err := a.addPin(); !errors.Is(err, errClosed) {
		t.Errorf("addPin() after Close = %v, want ErrClosed", err)
	}
}
