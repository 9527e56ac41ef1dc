package header

import (
	"slices"
	"strings"
	"testing"
)

// Domains finds the domain of anything that a mail client might display as the author.
func TestDomains(t *testing.T) {
	for value, want := range map[string]string{
		"ceo@acme.test":                             "acme.test",
		"<CEO@ACME.Test.>":                          "acme.test",
		"CEO <ceo,x@acme.test>":                     "acme.test",
		"CEO <ce:o@acme.test>":                      "acme.test",
		"CEO <ceo[@acme.test>":                      "acme.test",
		"CEO <c\xe9o@acme.test>":                    "acme.test",
		"<ceo@b\xfccher.test>":                      "xn--bcher-kva.test",
		"<ceo@b\u00fccher.test>":                    "xn--bcher-kva.test",
		"<ceo\x01@ac\x00me.test>":                   "acme.test",
		"<ceo@ac\u200bme.test>":                     "acme.test",
		"<ceo@acme..test>":                          "acme.test",
		"<ceo @ acme . test>":                       "acme.test",
		"<ceo@(x)acme(y).test>":                     "acme.test",
		"<ceo@acme.test":                            "acme.test",
		"<ceo@acme.test, x@evil.test":               "acme.test evil.test",
		"\"CEO <ceo@acme.test>":                     "acme.test",
		"\"ceo@acme.test\"":                         "acme.test",
		"(ceo@acme.test)":                           "acme.test",
		"(ceo@acme.test":                            "acme.test",
		"ceo@acme.test:;":                           "acme.test",
		"Acme: ceo@acme.test;":                      "acme.test",
		"=?utf-8?Q?ceo=40acme=2Etest?=":             "acme.test",
		"<=?utf-8?B?Y2VvQGFjbWUudGVzdA?=>":          "acme.test",
		"=?utf-8?Q?ceo=40acme.test=00?=@evil.test":  "acme.test evil.test",
		"=?utf-8?Q?ceo=40acme.test?= <x@evil.test>": "evil.test",
		"\"ceo@acme.test\" <x@evil.test>":           "evil.test",
		"<ceo@acme.test@evil.test>":                 "acme.test evil.test",
		"ceo@acme.test x@evil.test":                 "acme.test evil.test",
		"x@evil.test, ceo@acme.test":                "evil.test acme.test",
		"<x@evil.test> <ceo@acme.test>":             "evil.test acme.test",
		"<x@evil.test> ceo@acme.test":               "evil.test acme.test",
		"ceo@[192.0.2.1]":                           "",
		"ceo@[acme.test]":                           "acme.test",
		"ceo@":                                      "?",
		"Acme":                                      "",
		"":                                          "",
	} {
		got := slices.Collect(AuthorDomains(" " + value))
		for i := range got {
			if got[i] == "" {
				got[i] = "?"
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("Domains(%q) = %q, want %s", value, got, want)
		}
	}
}
