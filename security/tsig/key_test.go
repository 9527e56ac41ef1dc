package tsig

import (
	"strings"
	"testing"
)

func TestKeyFiles(t *testing.T) {
	const secret = "//8AAQIDBAUGBwgJCgsMDQ4PEBESExQVFhcYGRobHB0="
	want := Key{Name: "relay.", Algorithm: "hmac-sha256.", Secret: secret}
	for _, text := range []string{
		"key \"Relay\" {\r\n\talgorithm HMAC-SHA256;\r\n\tsecret \"" + secret + "\"; // for ACME\r\n};\r\n",
		`key relay. {algorithm "hmac-sha256";secret "` + secret + `";};`,
		"# hmac-sha256:relay:" + secret + "\nkey:\n  - id: relay\n    algorithm: hmac-sha256\n    secret: " + secret + "\n",
		"hmac-sha256:relay:" + secret + "\n",
		`key relay { secret "` + secret[:20] + " " + secret[20:] + `"; };`,
		"key relay { secret \"\n" + secret[:20] + "\r\n\t" + secret[20:] + "\"; };",
		"//key old { secret \"AAAA\"; };\nkey relay { /* algorithm hmac-md5;\n */ secret \"" + secret + "\";//secret \"AAAA\";\n};",
		"key:\n  - id: relay\n    secret: " + secret[:20] + "\n      " + secret[20:] + " # wrapped\n    algorithm: hmac-sha256\n",
		"# for ACME\nrelay:" + secret,
	} {
		if got, err := parseKey(text); err != nil || got != want {
			t.Errorf("parseKey(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for text, problem := range map[string]string{
		"":                               "one TSIG key",
		secret:                           "one TSIG key",
		"hmac-md5:relay:" + secret:       "not supported",
		`key a { secret "AAAA-AAAA"; };`: "base64",
		`key a { secret ""; };`:          "base64",
		"relay:" + secret[1:]:            "base64",
		strings.Repeat(`key relay { secret "`+secret+`"; };`, 2): "one TSIG key",
	} {
		if _, err := parseKey(text); err == nil || !strings.Contains(err.Error(), problem) || strings.Contains(err.Error(), secret[4:20]) {
			t.Errorf("parseKey(%q) = %v, want an error about %q without the secret", text, err, problem)
		}
	}
}
