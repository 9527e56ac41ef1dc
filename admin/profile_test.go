package admin

import (
	"bytes"
	"compress/gzip"
	"io"
	"testing"

	"quorumta/admin/api"
)

func TestProfile(t *testing.T) {
	s := &Server{}
	for _, seconds := range []int{-1, 0, 3600} {
		if _, err := s.profile(t.Context(), &api.ProfileRequest{Seconds: seconds}); err == nil {
			t.Errorf("profile(%d s) succeeded, want an error", seconds)
		}
	}
	p, err := s.profile(t.Context(), &api.ProfileRequest{Seconds: 1})
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.HasPrefix(p.CPU, []byte("\x1f\x8b")) { // pprof's files are compressed
		t.Errorf("profile() returned %d bytes that are not in gzip format", len(p.CPU))
	}
}

func TestSnapshotProfiles(t *testing.T) {
	s := &Server{}
	for kind, want := range map[string]string{"heap": "inuse_space", "goroutine": t.Name()} {
		p, err := s.profile(t.Context(), &api.ProfileRequest{Type: kind})
		if err != nil {
			t.Fatal(err)
		}
		r, err := gzip.NewReader(bytes.NewReader(p.Snapshot))
		if err != nil {
			t.Fatal(err)
		}
		if content, err := io.ReadAll(r); err != nil || !bytes.Contains(content, []byte(want)) {
			t.Errorf("the %s profile lacks %q: %v", kind, want, err)
		}
	}
	if _, err := s.profile(t.Context(), &api.ProfileRequest{Type: "memory", Seconds: 1}); err == nil {
		t.Error("an unknown type was accepted")
	}
}
