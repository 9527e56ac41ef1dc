package config

import (
	"strings"
	"testing"
)

// TestFileEncodingsAreHandled checks that a byte-order mark is accepted and that invalid UTF-8 is reported
// with its line.
func TestFileEncodingsAreHandled(t *testing.T) {
	if _, err := Load(writeConfig(t, "\uFEFF"+example), ""); err != nil {
		t.Errorf("Load() with a byte-order mark = %v, want nil", err)
	}
	_, err := Load(writeConfig(t, example+"# M\xfcller\n"), "")
	if err == nil || !strings.Contains(err.Error(), "quorumta.yaml:44:1: the line is not valid UTF-8: save the file as UTF-8") {
		t.Errorf("Load() with Windows-1252 = %v, want a UTF-8 error at line 44", err)
	}
}

// TestYAMLTagsAreRejected guards against YAML reading !word as a tag, which would leave an empty condition
// that always matches.
func TestYAMLTagsAreRejected(t *testing.T) {
	for old, x := range map[string]struct{ text, want string }{
		"if: client.ip in nets.trusted": {"if: !client.tls", "20:26: invalid YAML: a value that starts with ! must be quoted"},
		"in_doubt: hold":                {"in_doubt: !hold", "34:11: a value that starts with ! must be quoted; write '!hold…'"},
	} {
		_, err := Load(writeConfig(t, strings.Replace(example, old, x.text, 1)), "")
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("Load() with %s = %v, want an error containing %q", x.text, err, x.want)
		}
	}
}
