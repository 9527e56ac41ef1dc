package netutil

import "testing"

func TestMatch(t *testing.T) {
	isp, exchanger := Host{Name: "smtp.isp.example", Port: 587}, Host{Name: "mx.other.example", Port: 25, Alias: "isp.example/mx"}
	for _, c := range []struct {
		pattern string
		host    Host
		want    bool
	}{
		{"smtp.isp.example", isp, true},
		{"SMTP.isp.example.:587", isp, true},
		{"smtp.isp.example:25", isp, false},
		{"isp.example", isp, false},
		{"*.isp.example", isp, true},
		{"*.isp.example", Host{Name: "smtp.evilisp.example"}, false},
		{"*.isp.example", Host{Name: "smtp.isp.example.evil.example"}, false},
		{"*.2.1", Host{Name: "192.0.2.1"}, false},
		{"[2001:DB8:0::1]:25", Host{Name: "2001:db8::1", Port: 25}, true},
		{"2001:db8::1", Host{Name: "2001:db8::1", Port: 25}, true},
		{"relay", Host{Name: "relay.corp.example", Alias: "relay"}, true},
		{"isp.example:25/mx", exchanger, true},
		{"isp.example", exchanger, false},
		{"${lookups.a.get(sender)}", Host{Name: "a.example", Template: "${lookups.a.get(sender)}"}, true},
		{"${lookups.a.get(sender)}", isp, false},
		{"", isp, false},
	} {
		if got := MatchHost([]string{c.pattern}, c.host); got != c.want {
			t.Errorf("Match(%q, %+v) = %t, want %t", c.pattern, c.host, got, c.want)
		}
	}
}
