package admin

import (
	"bytes"
	"testing"

	"quorumta/internal/admin/api"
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
