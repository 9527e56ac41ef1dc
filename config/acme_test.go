package config

import (
	"strings"
	"testing"
)

// TestInvalidACMESettingsAreRejected checks that errors are found when loading, before the CA is contacted.
func TestInvalidACMESettingsAreRejected(t *testing.T) {
	good := "acme: {directory: 'https://ca.example/dir', terms: accepted, certificates: [{name: public, names: [mx1.corp.example]}]}\n"
	if f, err := Load(writeConfig(t, example+good), ""); err != nil || !f.ACME.HasCertificate("public") || f.ACME.HasCertificate("other") {
		t.Fatalf("Load() = %+v, %v; want a file whose only ACME certificate is public", f, err)
	}
	for old, x := range map[string]struct{ text, want string }{
		"https://ca":         {"http://ca", "the HTTPS URL"},
		"terms: accepted, ":  {"", `set "terms: accepted"`},
		"[mx1.corp.example]": {"['*.corp.example']", "wildcards are not supported"},
		"name: public":       {"name: ''", `"name" is missing`},
		"accepted, cert":     {"accepted, dns: {}, cert", `exactly one of "server" and "command"`},
		"accepted, certi":    {"accepted, dns: {server: ns1.corp.example}, certi", "must be set together"},
		"accepted, certif":   {"accepted, dns: {command: [hook]}, certif", "absolute path"},
		"accepted, certifi":  {"accepted, dns: {command: [/bin/true], check: ['ns1:dns']}, certifi", "not the address of a name server"},
		"terms: accepted":    {"terms: accepted, account: {id: x}", `"id" and "key_file"`},
	} {
		_, err := Load(writeConfig(t, example+strings.Replace(good, old, x.text, 1)), "")
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("Load() with %q = %v, want an error containing %q", x.text, err, x.want)
		}
	}
}
