package intake

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/content"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Content can be reread any number of times: in one piece, in parts, on disk, and after switching shards.
func TestContentIsReadAgain(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for name, x := range map[string]struct {
		size    int
		rejects bool // the first shard rejects the second part
	}{
		"nothing":            {size: 0},
		"one piece":          {size: 100_000},
		"a whole part":       {size: event.MaxPartBytes},
		"parts":              {size: 3*event.MaxPartBytes + 5},
		"on disk":            {size: content.MaxSpoolMemoryBytes + 3*event.MaxPartBytes + 5},
		"turned away":        {size: 4*event.MaxPartBytes + 5, rejects: true},
		"turned away, disks": {size: content.MaxSpoolMemoryBytes + 3*event.MaxPartBytes, rejects: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &shards{verdict: func(shard uint16, ev event.Event) batch.Verdict {
				if part, ok := ev.(*event.BodyPart); ok && x.rejects && shard == 1 && part.N == 1 {
					return batch.Verdict{Err: batch.ErrNoLeader}
				}
				return batch.Verdict{Result: state.Applied}
			}}
			u := begin(t, s.options(t))
			written := make([]byte, x.size)
			_, _ = random.Read(written)
			check := func() {
				t.Helper()
				for range 2 {
					r, err := u.Content()
					if err != nil {
						t.Fatal(err)
					}
					if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, written) {
						t.Fatalf("Content() returned %d bytes, want %d matching ones; error %v", len(got), len(written), err)
					}
				}
			}
			all := written
			for piece := range slices.Chunk(all, 50_000) {
				if _, err := u.Write(piece); err != nil {
					t.Fatal(err)
				}
			}
			check()
			more := []byte("and more")
			if _, err := u.Write(more); err != nil {
				t.Fatal(err)
			}
			written = append(written, more...)
			check()
			header := []mail.HeaderEdit{{Offset: 3, RemoveLength: 2, RemovePrefix: "X"}}
			if _, err := u.Commit(Submission{Header: header}); err != nil {
				t.Fatal(err)
			}
			a := s.events[len(s.events)-1].(*event.Accepted)
			if len(a.Header) != 1 || a.Header[0].Offset != 3+uint32(len(a.ID)) || header[0].Offset != 3 {
				t.Errorf("header edits = %+v, want one, shifted by the length of the prefix", a.Header)
			}
			if _, err := u.Content(); !errors.Is(err, errFinished) {
				t.Errorf("Content() after Commit() = %v, want errOver", err)
			}
		})
	}
}

// Content fails if the spool could not retain the message.
func TestContentFailsWithoutSpool(t *testing.T) {
	s := &shards{verdict: applied}
	o := s.options(t)
	o.SpoolDir += "/none"
	u := begin(t, o)
	write(t, u, content.MaxSpoolMemoryBytes+2*event.MaxPartBytes)
	if _, err := u.Content(); !errors.Is(err, errNotSpooled) {
		t.Errorf("Content() = %v, want errNotKept", err)
	}
	if _, err := u.Commit(Submission{}); err != nil {
		t.Error(err)
	}
}
