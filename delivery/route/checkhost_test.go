package route

import "testing"

func TestCheckHost(t *testing.T) {
	for _, host := range []string{
		"relay", "mx_1.example.", "163.com:2525", "bücher.example", "192.0.2.1", "192.0.2.1:25/tls=try",
		"2001:db8::1", "[2001:db8::1]", "[2001:db8::1]:25", "example.org:26/mx",
	} {
		if err := CheckHost(host); err != nil {
			t.Errorf("CheckHost(%q) = %v, want nil", host, err)
		}
	}
	for _, host := range []string{
		"host!!", "27902", "192.0.2", "192.0.2.256:25", "a..example", "-a.example", "ann@example.org", "*.example", "relay:port", "relay/x",
	} {
		if CheckHost(host) == nil {
			t.Errorf("CheckHost(%q) = nil, want an error", host)
		}
	}
}
