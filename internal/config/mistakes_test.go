package config

import (
	"strings"
	"testing"
)

// TestFilesOfOtherEncodings: what a file marks is read, and what it does not mark
// is told with its line.
func TestFilesOfOtherEncodings(t *testing.T) {
	if _, err := Load(write(t, "\uFEFF"+example), ""); err != nil {
		t.Errorf("with a byte-order mark: %v", err)
	}
	_, err := Load(write(t, example+"# M\xfcller\n"), "")
	if err == nil || !strings.Contains(err.Error(), "quorumta.yaml:44:1: the line is not valid UTF-8: save the file as UTF-8") {
		t.Errorf("Windows-1252: %v", err)
	}
}

// TestTags: YAML takes !word for something else, and would leave an empty condition,
// which always holds.
func TestTags(t *testing.T) {
	for old, x := range map[string]struct{ text, want string }{
		"if: client.ip in nets.trusted": {"if: !client.tls", "20:26: invalid YAML: a value that starts with ! must be quoted"},
		"in_doubt: hold":                {"in_doubt: !hold", "34:11: a value that starts with ! must be quoted; write '!hold…'"},
	} {
		_, err := Load(write(t, strings.Replace(example, old, x.text, 1)), "")
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v", x.text, err)
		}
	}
}
