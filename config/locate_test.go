package config_test

import (
	"os"
	"path/filepath"
	"testing"

	"quorumta/config"
)

func TestLocateIgnoresOtherErrors(t *testing.T) {
	const head = "node: n2\nadmin:\n  # socket: old.sock\n\n  socket: a.sock\n"
	for text, found := range map[string]bool{
		head:                                       true,
		head + "routers: [{name: x\n":              true,
		head + "\tlisten: [\n":                     true,
		head + "unknown: 1\n":                      true,
		head + "include: absent.yaml\n":            true,
		head + "postmaster: ${env.NOT_SET}\n":      true,
		head + "log: {}\nlog: {}\n# caf\xe9\n":     true,
		"nets: \"open\n" + head:                    true,
		"node: n2\r\nadmin: {socket: 'a.sock'\r\n": true,
		"node: n2\nadmn: {socket: a.sock}\n":       false,
		"node: n2\nadmin socket: [a.sock\n":        false,
		"admin:\n  socket: ${env.NOT_SET}\n":       false,
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "quorumta.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var want config.Location
		if found {
			want = config.Location{Node: "n2", Socket: filepath.Join(dir, "a.sock")}
		}
		if got, err := config.Locate(path); got != want || (err == nil) != found {
			t.Errorf("Locate(%q) = %+v, %v; want %+v", text, got, err, want)
		}
	}
}
