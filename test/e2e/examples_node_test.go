package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

var (
	// nodeSettings matches the generated settings for a test node's data directory and ports.
	nodeSettings = regexp.MustCompile(`(?ms)^data: .*?^tls:`)
	// exampleNodeSettings matches the lines of an example that nodeSettings replaces.
	exampleNodeSettings = regexp.MustCompile(`(?m)^(node|user|cluster|admin): .*\n`)
)

// exampleNode runs a node with a configuration from deploy/examples. edit replaces what a test lacks, such as
// ports, hosts and certificates. files are written next to the configuration and override the example's own.
func exampleNode(t *testing.T, name string, files map[string]string, edit func(config string) string) *harness.Cluster {
	t.Helper()
	example := filepath.Join("..", "..", "deploy", "examples", name)
	text, err := os.ReadFile(filepath.Join(example, "quorumta.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	config := edit(strings.ReplaceAll(exampleNodeSettings.ReplaceAllString(string(text), ""), "n1/", ""))
	return startPreparedCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, created []byte) []byte {
		at := strings.TrimSuffix(nodeSettings.FindString(string(created)), "tls:")
		return []byte("node: n1\n" + at + config)
	}}, func(t *testing.T, dir string) {
		dir = filepath.Join(dir, "n1")
		tables, err := filepath.Glob(filepath.Join(example, "*"))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range tables {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if name := filepath.Base(path); name != "quorumta.yaml" && files[name] == "" {
				writeSecret(t, filepath.Join(dir, name), string(text))
			}
		}
		for name, text := range files {
			writeSecret(t, filepath.Join(dir, name), text)
		}
		checkHasNoWarnings(t, filepath.Join(dir, "quorumta.yaml"))
	})
}

// checkHasNoWarnings runs check on a configuration and allows no warning except the one about running as root.
func checkHasNoWarnings(t *testing.T, config string) {
	t.Helper()
	out, errs, status := command(t, "check", "--config", config)
	for line := range strings.Lines(errs) {
		if !strings.Contains(line, "keeps root privileges") {
			t.Errorf("check printed %s, want no warnings", line)
		}
	}
	if status != 0 || !strings.Contains(out, "is fine") {
		t.Errorf("check exited with %d, want 0: %s", status, out)
	}
}

func writeSecret(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
