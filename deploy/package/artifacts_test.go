package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

func TestSBOMDescribesTheBinary(t *testing.T) {
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	made := time.Unix(1_800_000_000, 0)
	text, err := buildSBOM(path, "quorumta", "1.2.0+fips", made)
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := buildSBOM(path, "quorumta", "1.2.0+fips", made.In(time.FixedZone("", 3600))); !bytes.Equal(text, again) {
		t.Error("two SBOMs of one binary differ")
	}
	var doc sbom
	if err := json.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}
	binary, _ := os.ReadFile(path)
	if c := doc.Metadata.Component; c.PURL != "pkg:generic/quorumta@1.2.0%2Bfips" || c.Hashes[0].Content != fmt.Sprintf("%x", sha256.Sum256(binary)) {
		t.Errorf("the program is described as %+v", c)
	}
	if !regexp.MustCompile(`^urn:uuid:[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`).MatchString(doc.Serial) {
		t.Errorf("the serial number %s is not a UUID", doc.Serial)
	}
}

func TestSBOMListsLinkedModules(t *testing.T) {
	var got []string
	for _, c := range modules(&debug.BuildInfo{GoVersion: "go1.26.1 X:nodwarf5", Deps: []*debug.Module{
		{Path: "example.org/a/v2", Version: "v2.0.0+incompatible", Sum: "h1:x"},
		{Path: "example.org/b", Version: "v1.0.0", Replace: &debug.Module{Path: "example.org/fork", Version: "v1.0.1"}},
	}}) {
		got = append(got, c.PURL)
	}
	if want := []string{
		"pkg:golang/stdlib@1.26.1", "pkg:golang/example.org/a/v2@v2.0.0%2Bincompatible", "pkg:golang/example.org/fork@v1.0.1",
	}; !slices.Equal(got, want) {
		t.Errorf("modules() = %q, want %q", got, want)
	}
}

func TestChecksumsVerifyWithSha256sum(t *testing.T) {
	program := testenv.RequireProgram(t, "coreutils", "sha256sum")
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "dist")
	for _, name := range []string{"b.rpm", "a.deb"} {
		if err := os.WriteFile(filepath.Join(from, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := publish(from, to); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "--check", "--strict", checksumFile)
	cmd.Dir, cmd.Env = to, []string{"LC_ALL=C"}
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "a.deb: OK\nb.rpm: OK\n" {
		t.Errorf("sha256sum --check: %v: %s", err, out)
	}
}
