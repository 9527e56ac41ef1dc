package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// debMachine replaces the programs that postrm calls. Version 2 is installed, and "quorumta check" fails with $findings.
const debMachine = `
timeout() { printf '%b\n' "$findings"; return 1; }
installed_version() { echo 2; }
dpkg() { [ "$2" -"$3" "$4" ]; }
systemctl() { :; }
`

func TestDebWarnsOnlyOfADowngradeThatFails(t *testing.T) {
	const (
		unknownKey = `quorumta.yaml:9:1: unknown key "new"`
		unset      = `quorumta.yaml:3:8: the environment variable MAIL_NETS is not set; set it`
		outcome    = `\nquorumta.yaml: the node would not start`
	)
	text, err := os.ReadFile("deb/node.postrm")
	if err != nil {
		t.Fatal(err)
	}
	script := strings.NewReplacer("-e /etc/quorumta/quorumta.yaml", "-e /", "dpkg-query", "installed_version").Replace(string(text))
	for _, c := range []struct {
		version, findings string
		warns             bool
	}{
		{"1", unknownKey + outcome, true},
		{"1", unset + `\n` + unknownKey + outcome, true},
		{"1", unset + outcome, false},
		{"2", unknownKey, false},
		{"3", unknownKey, false},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", debMachine+script, "postrm", "upgrade", c.version)
		cmd.Env = append(os.Environ(), "findings="+c.findings)
		out, err := cmd.CombinedOutput()
		if err != nil || strings.Contains(string(out), unknownKey) != c.warns || (len(out) > 0) != c.warns || strings.Contains(string(out), "MAIL_NETS") {
			t.Errorf("%+v: postrm printed %q: %v", c, out, err)
		}
	}
}
