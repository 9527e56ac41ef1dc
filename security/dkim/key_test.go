package dkim

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
)

func TestUnusableKeyIsExplained(t *testing.T) {
	der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	encode := func(kind string, headers map[string]string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Headers: headers, Bytes: der}))
	}
	valid := encode("PRIVATE KEY", nil)
	for _, c := range []struct{ text, want string }{
		{"  " + strings.ReplaceAll(valid, "\n", "\n  "), "indentation"},
		{strings.ReplaceAll(valid, "\n", " "), "lines of their own"},
		{valid[:60], "truncated"},
		{encode("ENCRYPTED PRIVATE KEY", nil), "passphrase"},
		{encode("RSA PRIVATE KEY", map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-128-CBC,00"}), "passphrase"},
		{encode("EC PRIVATE KEY", nil), "RSA or Ed25519"},
		{encode("PUBLIC KEY", nil), "no PEM private key"},
	} {
		if _, err := ParseKey([]byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("ParseKey(%q) = %v, want an error with %q", c.text, err, c.want)
		}
	}
}
