package value

import "testing"

// TestWebUIURLMustHaveNoPath exists because the web UI's links are relative to the root of its host.
func TestWebUIURLMustHaveNoPath(t *testing.T) {
	for url, invalid := range map[string]bool{
		"": false, "https://mail.example:8443": false, "https://mail.example/": false,
		"https://mail.example/quorumta": true, "mail.example": true, "ftp://mail.example": true,
	} {
		reported := false
		(&Web{Listen: ":8443", URL: url}).Check(func(key, _, _ string) { reported = reported || key == "url" }, true, nil)
		if reported != invalid {
			t.Errorf("Check() rejected URL %q: %t, want %t", url, reported, invalid)
		}
	}
}
