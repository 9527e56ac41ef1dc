package cli

import "testing"

func TestAdminAddress(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:7980", "[10.0.0.1]:7981": "10.0.0.1:7981", "[mx1.example]": "mx1.example:7980", "mx1.example:443": "mx1.example:443",
		"2001:db8::1": "[2001:db8::1]:7980", "[2001:db8::1]": "[2001:db8::1]:7980", "[2001:db8::1]:7981": "[2001:db8::1]:7981",
	} {
		if got := adminAddress(text); got != want {
			t.Errorf("adminAddress(%s) = %s, want %s", text, got, want)
		}
	}
}
