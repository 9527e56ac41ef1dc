package route

import "testing"

func TestImpossibleHostsAreErrors(t *testing.T) {
	for text, valid := range map[string]bool{
		"[192.0.2.1] 2525": false, "smtp:a.example, 2525": false, "2525": false, "[192.0.2.256]": false, "192.0.2:25": false,
		"a.example # old": false, "a.example;b.example": false, `"a.example"`: false, "a.example port=25": false,
		"[192.0.2.1]:2525": true, "192.0.2.1.": true, "163.example mx1": true, "my_host.example./mx": true, "[ipv6:2001:db8::1]": true,
	} {
		if _, err := ParseHopSpec(text); (err == nil) != valid {
			t.Errorf("Parse(%q) = %v, want valid = %t", text, err, valid)
		}
	}
}
