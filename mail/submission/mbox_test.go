package submission

import (
	"strings"
	"testing"
	"testing/iotest"
)

func TestMboxLinesBecomeHeaderFields(t *testing.T) {
	// A star marks an mbox line, and a bar the start of the body.
	unmarked := strings.NewReplacer("*", "", "|", "")
	repaired := strings.NewReplacer("*", "X-Mailbox-Line: ", "|", "\r\n")
	for _, text := range []string{
		"*From scan\r\nA: b\r\n", "*>From scan 2026-01-05 10:00\r\nA: b\r\n\r\nFrom x\r\nC: d\r\n",
		"*From a Mon Jan  5\r\n*>From b\r\nA: b\r\n", "*From a Mon Jan  5\r\n|text\r\n",
		"|From the backup\r\nall is well\r\n", "|From x", "A: b\r\n|From x\r\nC: d\r\n", "From : a\r\nB: c\r\n",
	} {
		content := iotest.OneByteReader(strings.NewReader(unmarked.Replace(text)))
		if err := iotest.TestReader(SeparateBody(content), []byte(repaired.Replace(text))); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}
