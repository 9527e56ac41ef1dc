package smtp

import (
	"strings"
	"testing"
)

func TestHeaderFieldsAreExtracted(t *testing.T) {
	long := strings.Repeat("é", 200)
	content := "Received: one\r\n two\r\nRECEIVED : three\r\nSubject:  a\r\n\tb\r\nSubject: second\r\n" +
		"Message-Id: <" + long + ">\r\nno field\r\n more\r\ntraceparent: 00-x\r\nX-Long: " + strings.Repeat("y", 2000) + "\r\n" +
		"\r\nReceived: body\r\nSubject: body\r\n"
	for step := 1; step <= len(content); step = step*3 + 1 {
		var h HeaderScanner
		for rest := content; rest != ""; {
			n := min(step, len(rest))
			h.Scan([]byte(rest[:n]))
			rest = rest[n:]
		}
		if h.ReceivedCount != 2 || h.Subject() != "a\tb" || h.Traceparent != "00-x" || !h.Done {
			t.Errorf("step %d: header = %+v, want a complete one with 2 Received fields, the subject and the traceparent", step, h)
		}
		if want := ("<" + long)[:255]; h.MessageID != want {
			t.Errorf("step %d: MessageID = %q, want %q", step, h.MessageID, want)
		}
	}
}

func TestSubjects(t *testing.T) {
	word := "=?utf-8?q?" + strings.Repeat("=D0=B6", 10) + "?="
	for field, want := range map[string]string{
		"=?utf-8?q?R=C3=BCckruf?=":       "=?utf-8?q?R=C3=BCckruf?=",
		"R\xfcckruf, 5 \x80":             "Rückruf, 5 €",
		strings.Repeat(word+"\r\n ", 12): strings.Repeat("ж", 120) + " ",
		strings.Repeat("ж", 900):         strings.Repeat("ж", 128),
	} {
		var h HeaderScanner
		h.Scan([]byte("Subject: " + field + "\r\n\r\n"))
		if got := h.Subject(); got != want {
			t.Errorf("%.40q: %q, want %q", field, got, want)
		}
	}
}
