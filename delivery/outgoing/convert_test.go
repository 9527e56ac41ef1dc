package outgoing

import (
	"io"
	"strings"
	"testing"

	"quorumta/delivery/egress"
)

// Without long_lines, only the unsigned mail of trusted clients is repaired, and none is bounced.
func TestLongLinesAreRepairedByDefault(t *testing.T) {
	long := strings.Repeat("x", 1500)
	const signature = "DKIM-Signature: v=1\r\n"
	for name, c := range map[string]struct {
		top               string
		setting           egress.LongLinesPolicy
		remove            []string
		relayed, delivers bool
		repaired          bool
	}{
		"trusted client":    {repaired: true},
		"other client":      {relayed: true},
		"final delivery":    {delivers: true},
		"leave":             {setting: egress.LinesLeave},
		"signed":            {top: signature},
		"sealed":            {top: "ARC-Message-Signature: i=1\r\n"},
		"signature removed": {top: signature, remove: []string{"DKIM-*"}, repaired: true},
		"signed, repair":    {top: signature, setting: egress.LinesRepair, repaired: true},
		"too complex":       {top: strings.Repeat("Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n", 200)},
	} {
		l := (&store{content: c.top + "From: a@example.org\r\nMIME-Version: 1.0\r\n\r\n" + long + "\r\n"}).letter()
		l.Remove, l.FinalDelivery = c.remove, c.delivers
		l.SetLongLines(!c.relayed)
		if err := l.Convert(false, egress.Conversion{LongLines: c.setting}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		content, err := io.ReadAll(l.Content)
		if got := string(content); err != nil || strings.Contains(got, long) == c.repaired || !strings.Contains(strings.ReplaceAll(got, "=\r\n", ""), long) {
			t.Errorf("%s: got %q, want the same text and repaired = %t", name, got, c.repaired)
		}
	}
}

// By default a non-MIME message is not encoded, and no character is split.
func TestLongLinesOfPlainTextAreBroken(t *testing.T) {
	const head = "From: a@example.org\r\n\r\n"
	x := strings.Repeat("x", 997)
	l := (&store{content: head + x + "y\r\n" + x + "ü" + x + "\r\n"}).letter()
	l.SetLongLines(true)
	if err := l.Convert(false, egress.Conversion{}); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(l.Content)
	if want := head + x + "y\r\n" + x + "\r\n ü" + x[2:] + "\r\n xx\r\n"; err != nil || string(got) != want {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
}
