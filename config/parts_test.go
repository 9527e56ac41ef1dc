package config_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
)

// TestSplitAndMergePreserveConfiguration checks that the shared part keeps its digest and its source
// positions.
func TestSplitAndMergePreserveConfiguration(t *testing.T) {
	path := config.WriteConfig(t,
		strings.NewReplacer("node: n1\n", "# mine\nnode: n1\n", "drain_grace: 1m30s", "drain_grace: 3s   # short").Replace(config.ExampleText))
	node, shared, err := config.ReadParts(nil, path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := config.Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	if f.Digest() != shared.Digest {
		t.Fatalf("File.Digest() = %s, want the shared part's digest %s", f.Digest(), shared.Digest)
	}
	text, first := config.MergeParts(node, shared, "as the cluster has it")
	other := filepath.Join(filepath.Dir(path), "other.yaml")
	if err := os.WriteFile(other, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if again, err := config.Load(other, ""); err != nil || again.Digest() != f.Digest() {
		t.Errorf("the merged file has a different digest (error %v):\n%s", err, text)
	}
	_, again, err := config.ReadParts(nil, other)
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
		if want := strings.Count(string(written[:strings.Index(string(written), "drain_grace")]), "\n") + 1; !ok ||
			place != f.Path()+":"+strconv.Itoa(want)+":14" {
			t.Errorf("Origin() of drain_grace = %s, want line %d", place, want)
		}
	}
	if sent, err := config.ParseSharedPart(nil, append([]byte("node: n9\n"), shared.Text...)); err != nil ||
		sent.Digest != shared.Digest || strings.Contains(string(sent.Text), "n9") {
		t.Errorf("Parse() returned error %v, want node-specific keys dropped:\n%s", err, sent.Text)
	}
	var errs strict.ConfigErrors
	if _, err := config.ParseSharedPart(nil, []byte("a: [\n")); !errors.As(err, &errs) {
		t.Errorf("Parse() of invalid YAML = %v, want Faults", err)
	}
}

// Older versions receive only legacy names, and this version writes the administrator's names.
func TestSharedPartIsPortable(t *testing.T) {
	node, shared, err := config.ReadParts(nil, config.WriteConfig(t, config.StandardNames))
	if err != nil {
		t.Fatal(err)
	}
	legacyNode, legacy, err := config.ReadParts(nil, config.WriteConfig(t, config.LegacyNames(config.StandardNames)))
	if err != nil {
		t.Fatal(err)
	}
	comment, ok := strings.CutPrefix(string(shared.Text), string(legacy.Text))
	if !ok || !strings.HasPrefix(comment, "#") || strings.Count(comment, "\n") != 1 || strings.Contains(string(legacy.Text), "roles") {
		t.Errorf("want the legacy shared keys and one comment, got:\n%s", shared.Text)
	}
	received, err := config.ParseSharedPart(nil, shared.Text)
	if err != nil || received.Digest != legacy.Digest || string(received.Text) != string(shared.Text) {
		t.Fatalf("the part changed in transit: %v\n%s", err, received.Text)
	}
	if text, _ := config.MergeParts(node, received, "pushed"); strings.Replace(string(text), "# From here on pushed\n", "", 1) != config.StandardNames {
		t.Errorf("standard names were not restored:\n%s", text)
	}
	if text, _ := config.MergeParts(legacyNode, legacy,
		"pushed"); strings.Replace(string(text), "# From here on pushed\n", "", 1) != config.LegacyNames(config.StandardNames) {
		t.Errorf("legacy names were not preserved:\n%s", text)
	}
	both, err := config.ParseSharedPart(nil, []byte("lookups: [{keep: 1m, cache_ttl: 2m}]\n"))
	if err != nil || string(both.Text) != "lookups: [{keep: 1m, cache_ttl: 2m}]\n" {
		t.Errorf("conflicting names must reach the decoder unchanged: %v\n%s", err, both.Text)
	}
}
