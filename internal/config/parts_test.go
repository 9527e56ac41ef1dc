package config

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"quorumta/internal/config/scope"
)

// TestSplitAndMergePreserveConfiguration checks that the shared part keeps its digest and its source
// positions.
func TestSplitAndMergePreserveConfiguration(t *testing.T) {
	path := writeConfig(t, strings.NewReplacer("node: n1\n", "# mine\nnode: n1\n", "drain_grace: 1m30s", "drain_grace: 3s   # short").Replace(example))
	node, shared, err := scope.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	if f.Digest() != shared.Digest {
		t.Fatalf("File.Digest() = %s, want the shared part's digest %s", f.Digest(), shared.Digest)
	}
	text, first := scope.Merge(node, shared, "as the cluster has it")
	other := filepath.Join(filepath.Dir(path), "other.yaml")
	if err := os.WriteFile(other, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if again, err := Load(other, ""); err != nil || again.Digest() != f.Digest() {
		t.Errorf("the merged file has a different digest (error %v):\n%s", err, text)
	}
	_, again, err := scope.Read(other)
	if err != nil || again.Digest != shared.Digest || strings.Contains(string(again.Text), "as the cluster has it") {
		t.Errorf("Read() of the merged file returned error %v, want the same digest and no merge comment:\n%s", err, again.Text)
	}
	lines := strings.Split(string(text), "\n")
	for i, line := range lines {
		if !strings.HasPrefix(line, "drain_grace") {
			continue
		}
		place, ok := shared.Origin(i+2-first, len("drain_grace: ")+1)
		written, _ := os.ReadFile(path)
		if want := strings.Count(string(written[:strings.Index(string(written), "drain_grace")]), "\n") + 1; !ok || place != f.Path()+":"+strconv.Itoa(want)+":14" {
			t.Errorf("Origin() of drain_grace = %s, want line %d", place, want)
		}
	}
	if sent, err := scope.Parse(append([]byte("node: n9\n"), shared.Text...)); err != nil || sent.Digest != shared.Digest || strings.Contains(string(sent.Text), "n9") {
		t.Errorf("Parse() returned error %v, want node-specific keys dropped:\n%s", err, sent.Text)
	}
	var errs Faults
	if _, err := scope.Parse([]byte("a: [\n")); !errors.As(err, &errs) {
		t.Errorf("Parse() of invalid YAML = %v, want Faults", err)
	}
}
