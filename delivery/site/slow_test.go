package site

import "testing"

func TestAConnectionThatCameAndWentCounts(t *testing.T) {
	s := new(Site)
	s.markConnected()
	most := s.CountOpen()
	if n := most(); n != 1 {
		t.Errorf("alone: %d", n)
	}
	s.markConnected()
	s.open--
	if n := most(); n != 2 {
		t.Errorf("after another one: %d", n)
	}
}
