package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
)

// Release is a released commit, with the newest format version that it supports.
type Release struct {
	Commit        string
	FormatVersion int
}

// Releases lists all releases, newest first.
var Releases = []Release{
	{"28b0bacb", 14},
	{"721ca739", 13},
	{"ab4cce1a", 13},
	{"51cc24f3", 13},
	{"2c37cf28", 13},
	{"69335cf9", 13},
	{"4e7bc863", 12},
	{"70ec1b09", 11},
	{"02484cf6", 10},
	{"a2020328", 9},
	{"20a3c18e", 7},
	{"eccd228", 6},
}

// Checkout extracts a commit of the project's Git history into a temporary directory and returns that
// directory, whose go.mod names today's version of hashicorp/raft. It skips the test if the history lacks the commit,
// as a shallow clone or a source archive does.
func Checkout(t testing.TB, commit string) string {
	t.Helper()
	git := func(args ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "git", args...).CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	if out, err := git("cat-file", "-e", commit); err != nil {
		t.Skipf("needs commit %.8s from the Git history; run git fetch --unshallow: %v: %s", commit, err, out)
	}
	root, err := git("rev-parse", "--show-toplevel")
	if err != nil {
		t.Fatalf("find the Git checkout: %v: %s", err, root)
	}
	archive := filepath.Join(t.TempDir(), "source.tar")
	dir := t.TempDir()
	if out, err := git("-C", root, "archive", "-o", archive, commit); err != nil {
		t.Fatalf("git archive %s: %v: %s", commit, err, out)
	}
	if out, err := exec.CommandContext(t.Context(), "tar", "-xf", archive, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("extract commit %s: %v: %s", commit, err, out)
	}
	if out, err := exec.CommandContext(t.Context(), filepath.Join(root, "deploy", "pin-raft"), dir).CombinedOutput(); err != nil {
		t.Fatalf("pin the Raft library of commit %s: %v: %s", commit, err, out)
	}
	return dir
}

// BuildCheckout builds the quorumta binary of a directory that Checkout returned. It uses the toolchain that the
// commit names, because Go's JSON encoder, Unicode tables and TLS defaults are part of a release's behavior.
func BuildCheckout(t testing.TB, dir, output string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	module, err := modfile.Parse("go.mod", text, nil)
	if err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "build", TagsFlag(), "-trimpath", "-buildvcs=false", "-pgo=off", "-o", output, "./cmd/quorumta")
	build.Dir = dir
	if module.Toolchain != nil {
		build.Env = append(build.Environ(), "GOTOOLCHAIN="+module.Toolchain.Name)
	}
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", output, err, out)
	}
}
