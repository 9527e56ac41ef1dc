package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// check warns about allow_setuid when the system forbids gaining privileges. An error that two components find
// is reported only once.
func TestCheckWarnsWhenSetuidIsUnavailable(t *testing.T) {
	t.Parallel()
	setpriv := testenv.RequireProgram(t, "util-linux", "setpriv")
	_, file, text := initWithSmarthost(t)
	text += "transports:\n  - {name: filter, pipe: {command: [/usr/bin/true], user: nobody, allow_setuid: true}}\n"
	const missing = "srs: {domain: srs.example, secret: missing}\n"
	for _, x := range []struct {
		text, want string
		times      int
		run        []string
	}{
		{text, "allow_setuid", 1, []string{setpriv, "--no-new-privs", binary}},
		{text, "allow_setuid", 0, []string{binary}},
		{text + missing, "missing: no such file", 1, []string{binary}},
	} {
		if err := os.WriteFile(file, []byte(x.text), 0o600); err != nil {
			t.Fatal(err)
		}
		out, _ := exec.CommandContext(t.Context(), x.run[0], append(x.run[1:], "check", "--config", file)...).CombinedOutput()
		if got := strings.Count(string(out), x.want); got != x.times {
			t.Errorf("%s: %q is reported %d times, want %d:\n%s", x.run, x.want, got, x.times, out)
		}
	}
}
