package config

import (
	"strings"
	"testing"
)

// TestHTTPListenersRequireKnownCertificate checks that the web UI and API never fall back to plaintext because
// a certificate is unknown.
func TestHTTPListenersRequireKnownCertificate(t *testing.T) {
	const acme = "acme: {directory: 'https://ca.example/dir', terms: accepted, certificates: [{name: public, names: [mx1.corp.example]}]}\n"
	for _, port := range []string{"view: {listen: ':8443'", "api: {listen: ':8444', keys: mx.pem"} {
		for name, known := range map[string]bool{"": true, "partners": true, "public": true, "partner": false} {
			text := port
			if name != "" {
				text += ", certificate: " + name
			}
			_, err := Load(writeConfig(t, example+acme+text+"}\n"), "")
			if known && err != nil || !known && (err == nil || !strings.Contains(err.Error(), "certificate")) {
				t.Errorf("Load() with %s} = %v, want success: %t", text, err, known)
			}
		}
	}
}
