package dmarc

import (
	"strings"
	"testing"
)

func TestAmend(t *testing.T) {
	for published, want := range map[string]string{
		"v=DMARC1;p=Reject;":                                  "v=DMARC1;p=Reject;",
		"v=DMARC1; p=rejct; adkim=s":                          "v=DMARC1; p=none; adkim=s",
		"v=DMARC1; rua=mailto:a@b.example":                    "v=DMARC1; p=none; rua=mailto:a@b.example",
		"v=DMARC1; p=reject; sp=no":                           "v=DMARC1; p=none; sp=none",
		"v=DMARC1; p=reject; rua=mailto:a|v=DMARC1; p=none":   "v=DMARC1; p=none; rua=mailto:a",
		"v=DMARC1; p=reject|v=DMARC1; p=quarantine; adkim=s;": "v=DMARC1; p=quarantine; adkim=s;",
	} {
		if got := Amend(strings.Split(published, "|")); got != want {
			t.Errorf("Amend(%s) = %s, want %s", published, got, want)
		}
	}
}
