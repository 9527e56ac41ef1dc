package netutil

import "testing"

// Debian's /etc/services lacks lmtp and msa, and a minimal system has no such file.
func TestMailServicesAreBuiltIn(t *testing.T) {
	for name, want := range map[string]int{"lmtp": 24, "msa": 587, "Submission": 587, "smtps": 465, "2525": 2525, "no-such-service": 0} {
		if got, err := LookupServicePort(name); got != want || (err != nil) != (want == 0) {
			t.Errorf("LookupPort(%q) = %d, %v; want %d", name, got, err, want)
		}
	}
}
