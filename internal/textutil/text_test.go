package textutil

import (
	"os/exec"
	"testing"
)

func TestIsASCII(t *testing.T) {
	for text, want := range map[string]bool{"": true, "a\x00\x7f": true, "a\x80": false, "é": false} {
		if IsASCII(text) != want || IsASCII([]byte(text)) != want {
			t.Errorf("IsASCII(%q) is not %t", text, want)
		}
	}
}

func TestTruncateKeepsCharactersWhole(t *testing.T) {
	for maxBytes, want := range []string{"", "", "é", "éa", "éa", "éa", "éa€", "éa€"} {
		if got := Truncate("éa€", maxBytes); got != want {
			t.Errorf("Truncate to %d bytes = %q, want %q", maxBytes, got, want)
		}
	}
}

func TestFormatCount(t *testing.T) {
	for n, want := range []string{"0 errors", "1 error", "2 errors"} {
		if got := FormatCount(n, "error"); got != want {
			t.Errorf("FormatCount(%d) = %q, want %q", n, got, want)
		}
	}
}

func TestShellReadsQuotedTextAsOneWord(t *testing.T) {
	for _, text := range []string{"", "a b", "it's", `$HOME "*" \`, "a\nb"} {
		got, err := exec.Command("sh", "-c", "printf '[%s]' "+ShellQuote(text)).Output()
		if err != nil || string(got) != "["+text+"]" {
			t.Errorf("the shell read %q as %q, %v", text, got, err)
		}
	}
}
