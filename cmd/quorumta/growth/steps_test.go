package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"quorumta/internal/test/testenv"
)

// TestWorkGrowsWithLength: whatever is read takes steps and memory in proportion to its length, and what
// is too long for its reader is refused without being kept.
func TestWorkGrowsWithLength(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes half a minute")
	}
	program := filepath.Join(t.TempDir(), "growth")
	build := exec.Command("go", "build", testenv.TagsFlag(), "-cover", "-covermode=atomic", "-coverpkg=quorumta/...,github.com/emersion/go-message/...,mime,slices", "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	run := func(arguments ...string) (string, error) {
		c := exec.Command(program, arguments...)
		c.Env = append(os.Environ(), "GOCOVERDIR="+t.TempDir())
		out, err := c.CombinedOutput()
		return string(out), err
	}
	if out, err := run(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err := run("-of", planted); err == nil {
		t.Errorf("work that grows by the square is not found: %s", out)
	}
}
