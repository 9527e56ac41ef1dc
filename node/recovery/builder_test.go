package recovery

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"quorumta/cluster/control"
	"quorumta/config"
)

// writeFiles creates the named files in dir, each containing word.
func writeFiles(t *testing.T, dir, word string, names ...string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(word), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// readFiles returns the contents of the files in dir, ignoring subdirectories.
func readFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, e := range entries {
		if !e.IsDir() {
			text, err := os.ReadFile(filepath.Join(dir, e.Name()))
			if err != nil {
				t.Fatal(err)
			}
			all[e.Name()] = string(text)
		}
	}
	return all
}

// Wherever installData is interrupted, the "id" file is never mixed with other data, and a second call
// completes the installation.
func TestInstallResumesAfterInterruption(t *testing.T) {
	old := []string{"ballast", "log", "map", "spool", "state", "id"}
	built := []string{"log", "map", "marks", "state", "id"}
	kept := []string{"ca.sha256", "notified.json", "problems.json"}
	for step := range len(old) + 1 + len(built) {
		data := t.TempDir()
		writeFiles(t, data, "old", old...)
		writeFiles(t, data, "kept", kept...)
		writeFiles(t, filepath.Join(data, buildDir), "new", built...)
		installPartially(t, data, old, built, step)
		now := readFiles(t, data)
		if id := now["id"]; id != "" {
			for name, word := range now {
				if word != id && word != "kept" {
					t.Errorf("after %d steps %s is %s but the id file is %s, want them to match", step, name, word, id)
				}
			}
		}
		if nothingToInstall(data) {
			t.Errorf("after %d steps nothingToInstall() = true, want false", step)
		}
		if err := installData(&config.File{DataDir: data}); err != nil {
			t.Fatalf("installData() after %d steps = %v, want nil", step, err)
		}
		now = readFiles(t, data)
		for _, name := range built {
			if now[name] != "new" {
				t.Errorf("after %d steps %s = %q, want the new data", step, name, now[name])
			}
		}
		isLost := func(name string) bool { return now[name] != "kept" }
		if len(now) != len(built)+len(kept) || slices.ContainsFunc(kept, isLost) || !nothingToInstall(data) {
			t.Errorf("after %d steps the directory contains %v, want the new data and %v", step, now, kept)
		}
		if before := readFiles(t, filepath.Join(data, oldDataDir)); len(before) != len(old) {
			t.Errorf("after %d steps the old data is %v, want all of it kept", step, before)
		}
	}
}

// installPartially performs the first steps of installData.
func installPartially(t *testing.T, data string, old, built []string, steps int) {
	t.Helper()
	out := slices.Clone(old)
	slices.Reverse(out)
	in := filepath.Join(data, buildDir)
	if err := moveDurably(data, filepath.Join(data, oldDataDir), out[:min(steps, len(out))]); err != nil {
		t.Fatal(err)
	}
	if steps > len(out) {
		writeFiles(t, in, "", oldDataMovedFile)
		if err := moveDurably(in, data, built[:steps-len(out)-1]); err != nil {
			t.Fatal(err)
		}
	}
}

// If the old cluster's items cannot be saved, nothing is installed, and the next attempt starts over.
func TestFinishRequiresInheritedItems(t *testing.T) {
	data := t.TempDir()
	r, err := newDataBuilder(&config.File{DataDir: data, Node: "n1"}, "c", "i")
	if err != nil {
		t.Fatal(err)
	}
	writeFiles(t, filepath.Join(r.dir, "inherited.json"), "in the way", "file")
	if err := r.finish(control.Map{}, "a configuration", report{}); err == nil || !nothingToInstall(data) {
		t.Errorf("finish() = %v with an installation pending: %v; want an error and none pending", err, !nothingToInstall(data))
	}
}
