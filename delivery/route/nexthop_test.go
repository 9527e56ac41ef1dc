package route

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/policy/taint"
)

func TestParseAcceptsTransportTableSyntax(t *testing.T) {
	tests := map[string]string{
		"mail.example":                          "mail.example:0/mx",
		"[mail.example]":                        "mail.example:0",
		"mail.example:587":                      "mail.example:587/mx",
		"mail.example:587, [b.example]:26":      "mail.example:587/mx b.example:26",
		"a.example b.example":                   "a.example:0/mx b.example:0/mx",
		"smtp:[mail.example]:25":                "smtp mail.example:25",
		"smtp:mail.example":                     "smtp mail.example:0/mx",
		"smtp:[mail.example]:submission":        "smtp mail.example:587",
		"esmtp:[192.0.2.1]":                     "esmtp 192.0.2.1:0",
		"SMTP:192.0.2.1":                        "smtp 192.0.2.1:0",
		"relay:[a.example]:[b.example]":         "relay a.example:0 b.example:0",
		"relay:a.example:b.example":             "relay a.example:0/mx b.example:0/mx",
		"smtp:[IPv6:2001:db8::1]:26":            "smtp 2001:db8::1:26",
		"2001:db8::1":                           "2001:db8::1:0",
		"[2001:db8::1]:25":                      "2001:db8::1:25",
		"smtp:":                                 "smtp",
		":":                                     "",
		":[mail.example]":                       "mail.example:0",
		"local:":                                "local",
		"lmtp:unix:/run/dovecot/lmtp":           "lmtp",
		"lmtp:inet:box.example:24":              "lmtp box.example:24/mx",
		"error:5.7.1 Not here: see example.com": "error 550 5.7.1 Not here: see example.com",
		"error:5.7.1:550 Not here":              "error 550 5.7.1 Not here",
		"error:nohost Gone":                     "error 550 5.1.2 Gone",
		"ERROR:Gone":                            "error 550 5.1.2 Gone",
		"error:tempfail Later":                  "error 451 4.0.0 Later",
		"error:":                                "error 550 5.1.2 delivery to this address is not permitted",
		"retry:4.4.1 Later":                     "retry 451 4.4.1 Later",
		"retry:Later":                           "retry 451 4.1.2 Later",
		"discard:":                              "discard",
		"":                                      "",

		"[mail.example":      "error: missing closing bracket",
		"[mail.example]25":   "error: a colon and a port",
		"smtp:[a]:99999":     "error: a port from 1",
		"mail.example:0":     "error: a port from 1",
		"smtp:[]:25":         "error: missing host name",
		"smtp:[a.example]:x": "error: a port from 1",

		// Untrusted input may only form part of a host name.
		taint.Mark("smtp:[10.0.0.1]:25"):            "error: the value taken from the message",
		"smtp:[" + taint.Mark("a.example,b") + "]":  "error: the value taken from the message",
		"[mail." + taint.Mark("corp.example") + "]": "mail.corp.example:0",
		taint.Mark("error:5.7.1") + " x":            "error: the value taken from the message",
	}
	for text, want := range tests {
		got, err := ParseHopSpec(text)
		if err != nil {
			if rest, ok := strings.CutPrefix(want, "error: "); !ok || !strings.Contains(err.Error(), rest) {
				t.Errorf("Parse(%q) failed: %v, want %s", text, err, want)
			}
			continue
		}
		if formatted := draw(got); formatted != want {
			t.Errorf("Parse(%q) = %s, want %s", text, formatted, want)
		}
	}
}

func draw(h HopSpec) string {
	words := []string{h.Transport}
	for _, x := range h.Hosts {
		mx := ""
		if x.MX {
			mx = "/mx"
		}
		words = append(words, fmt.Sprintf("%s:%d%s", x.Name, x.Port, mx))
	}
	if h.Reply.Code != 0 {
		words = append(words, h.Reply.String())
	}
	return strings.TrimSpace(strings.Join(words, " "))
}
