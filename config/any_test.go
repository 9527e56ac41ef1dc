package config

import (
	"strings"
	"testing"
)

// TestLoadAnyAcceptsFileWithoutNodeName checks that commands can read a file that names no node, while Load
// requires a name.
func TestLoadAnyAcceptsFileWithoutNodeName(t *testing.T) {
	path := writeConfig(t, strings.Replace(example, "node: n1\n", "", 1))
	if _, err := Load(path, ""); err == nil || !strings.Contains(err.Error(), `"node" is missing`) {
		t.Errorf("Load() without a node name = %v, want an error about the missing key", err)
	}
	for quoted, want := range map[string]string{"": "n1", "n2": "n2"} {
		if f, err := LoadAny(path, quoted); err != nil || f.Node != want {
			t.Errorf("LoadAny(%q) returned error %v, want node %s", quoted, err, want)
		}
	}
}
