package site

import "testing"

func TestCountOpenIncludesClosedConnections(t *testing.T) {
	s := new(Site)
	s.markConnected()
	maximum := s.TrackMaxOpen()
	if n := maximum(); n != 1 {
		t.Errorf("count with one connection = %d, want 1", n)
	}
	s.markConnected()
	s.open--
	if n := maximum(); n != 2 {
		t.Errorf("count after another opened and closed = %d, want 2", n)
	}
}
