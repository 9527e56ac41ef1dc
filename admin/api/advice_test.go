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

func TestAdviceBlamesThePasswordOnlyIfItWasSent(t *testing.T) {
	for reply, want := range map[string]string{
		"535 5.7.8 Wrong password": "password",
		"535 5.7.3 Authentication unsuccessful (no new OAuth token: invalid_client)":  "OAuth client’s secret",
		"credentials were not sent because the server's certificate was not verified": "tls: verify",
	} {
		if got := AdviceFor("auth_failed", reply); !strings.Contains(got, want) || (want != "password" && strings.Contains(got, "password")) {
			t.Errorf("AdviceFor(%q) = %q, want advice about %s", reply, got, want)
		}
	}
}
