package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// rpmMachine replaces the programs that the scriptlets call. Like Red Hat's alternatives, this one changes the unit
// of Postfix at every call: it applies the preset if Postfix is selected, and otherwise disables it.
const rpmMachine = `
PATH=/nonexistent
selected=postfix
find() { :; }
head() { :; }
alternatives() {
	[ "$1" != --set ] || selected=quorumta
	boot=disabled
	[ $selected != postfix ] || boot=$preset
}
systemctl() {
	[ "$1" != -q ] || shift
	[ "$2" = postfix.service ] || return 1
	case $1 in
	is-enabled) echo $boot ;;
	is-active) echo $state ;;
	enable | disable) boot=${1}d ;;
	esac
}
trap 'echo "$selected $boot"' EXIT
`

func TestRPMKeepsTheOtherMailServer(t *testing.T) {
	for _, c := range []struct {
		script, argument, boot, state, wantSelected string
		wantAdvice                                  bool
	}{
		{"client.post", "1", "enabled", "active", "postfix", true},
		{"client.post", "1", "enabled", "inactive", "postfix", true},
		{"client.post", "1", "disabled", "active", "postfix", true},
		{"client.post", "1", "disabled", "inactive", "quorumta", false},
		{"client.post", "2", "enabled", "active", "postfix", false},
		{"client.post", "2", "disabled", "inactive", "postfix", false},
		{"client.preun", "0", "enabled", "active", "postfix", false},
	} {
		script, err := os.ReadFile("rpm/" + c.script)
		if err != nil {
			t.Fatal(err)
		}
		for _, preset := range []string{"enabled", "disabled"} {
			cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", rpmMachine+string(script), c.script, c.argument)
			cmd.Env = []string{"boot=" + c.boot, "state=" + c.state, "preset=" + preset}
			out, err := cmd.CombinedOutput()
			hasAdvice := strings.Contains(string(out), "systemctl disable --now postfix")
			if err != nil || hasAdvice != c.wantAdvice || !strings.HasSuffix(string(out), c.wantSelected+" "+c.boot+"\n") {
				t.Errorf("%+v with the preset %s: %v\n%s", c, preset, err, out)
			}
		}
	}
}
