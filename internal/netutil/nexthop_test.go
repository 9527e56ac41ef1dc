package netutil

import "testing"

func TestMatches(t *testing.T) {
	const key = "a.example:25,[2001:db8::1]:587|b.example:25/mx isp verify auth=0:relay dane"
	for name, want := range map[string]bool{
		"A.example": true, "a.example:25": true, "2001:db8::1": true, "[2001:db8::1]:587": true, "b.example": true,
		NextHopLabel(key): true, NextHopKey(key): true, key: true, NextHopKey(key) + " auth=1:other": true,
		"a.example:587": false, "example": false, "isp": false, "": false, NextHopLabel(key) + " smtp verify": false,
	} {
		if got := NextHopMatches(key, name); got != want {
			t.Errorf("Matches(%q) = %v, want %v", name, got, want)
		}
	}
	if local := "accept maildir more"; NextHopKey(local) != "accept maildir" || NextHopMatches(local, "accept") || NextHopHosts(local) != nil {
		t.Errorf("%q: Of() = %q, Hosts() = %q", local, NextHopKey(local), NextHopHosts(local))
	}
}
