package config

import (
	"strings"
	"testing"

	"quorumta/policy"
)

// TestEnvironmentValuesCannotInjectExpressions checks that a variable is compared as a string, whatever it
// contains.
func TestEnvironmentValuesCannotInjectExpressions(t *testing.T) {
	const value = `a" || true || "`
	t.Setenv("TEST", value)
	f, err := Load(writeConfig(t, strings.Replace(example, `rcpt.local == "trap"`, "client.helo == env.TEST", 1)), "")
	if err != nil {
		t.Fatal(err)
	}
	c, err := f.Env().Condition(f.Policy.RCPT[1].If)
	if err != nil {
		t.Fatal(err)
	}
	for helo, want := range map[string]bool{value: true, "a": false, "": false} {
		if got, err := c.Eval(&policy.Input{Helo: helo}); err != nil || got != want {
			t.Errorf("Eval() with HELO %q = %t, %v; want %t", helo, got, err, want)
		}
	}
}
