package api

import (
	"strings"
	"testing"
)

func TestAdviceBlamesNoCertificateForAnUnansweredHello(t *testing.T) {
	for reply, want := range map[string]string{
		"STARTTLS: TLS handshake failed: no answer to the ClientHello: context deadline exceeded": "firewall",
		"STARTTLS: TLS handshake failed: tls: failed to verify certificate":                       "certificate",
	} {
		got := AdviceFor("tls", reply)
		if !strings.Contains(got, want) || strings.Contains(got, "certificate") != (want == "certificate") {
			t.Errorf("the advice for %q is %q", reply, got)
		}
	}
}
