package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"quorumta/internal/testenv"
)

// Every parser uses time and memory in proportion to its input, and rejects oversized input without buffering
// it.
func TestParserCostIsLinear(t *testing.T) {
	testenv.SkipIfShort(t, "takes half a minute")
	program := filepath.Join(t.TempDir(), "growth")
	build := exec.Command("go", "build", testenv.TagsFlag(),
		"-cover", "-covermode=atomic", "-coverpkg="+testenv.ModulePath()+"/...,github.com/emersion/go-message/...,mime,slices", "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build failed: %v\n%s", err, out)
	}
	run := func(arguments ...string) (string, error) {
		c := exec.Command(program, arguments...)
		c.Env = append(os.Environ(), "GOCOVERDIR="+t.TempDir())
		out, err := c.CombinedOutput()
		return string(out), err
	}
	if out, err := run(); err != nil {
		t.Errorf("growth = %v, want success:\n%s", err, out)
	}
	if out, err := run("-of", planted); err == nil {
		t.Errorf("the planted quadratic parser was not detected: %s", out)
	}
}
