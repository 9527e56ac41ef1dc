package header

import (
	"strings"
	"testing"
)

func TestFolded(t *testing.T) {
	for value, want := range map[string]string{
		"":                               "X:\r\n",
		"a  b ":                          "X: a  b\r\n",
		strings.Repeat("abcdefg ", 12):   "X:" + strings.Repeat(" abcdefg", 9) + "\r\n" + strings.Repeat(" abcdefg", 3) + "\r\n",
		"a " + strings.Repeat("b", 2000): "X: a\r\n " + strings.Repeat("b", 997) + "\r\n " + strings.Repeat("b", 997) + "\r\n bbbbbb\r\n",
		strings.Repeat("c", 996):         "X: " + strings.Repeat("c", 995) + "\r\n c\r\n",
	} {
		if got := NewFoldedField("X", value); string(got) != want {
			t.Errorf("Folded(%.50q) = %q, want %q", value, got, want)
		}
	}
}
