package e2e

import (
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestREADMEConfigurationDrawsNoWarning(t *testing.T) {
	t.Parallel()
	_, file, generated := initSingleNode(t)
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, found := strings.Cut(string(readme), "```yaml\n")
	if !found {
		t.Fatal("the README has no configuration")
	}
	example, _, _ = strings.Cut(example, "```")
	merged := map[string]any{}
	for _, text := range []string{generated, example} {
		var sections map[string]any
		if err := yaml.Unmarshal([]byte(text), &sections); err != nil {
			t.Fatal(err)
		}
		maps.Copy(merged, sections)
	}
	text, err := yaml.Marshal(merged)
	if err != nil {
		t.Fatal(err)
	}
	writeSecret(t, file, string(text))
	_, warnings, status := command(t, "check", "--config", file)
	// Root is warned that this temporary node lacks the account which the package creates.
	warnings = regexp.MustCompile(`.*: the key "user" is not set, .*\n`).ReplaceAllString(warnings, "")
	if status != 0 || warnings != "" {
		t.Errorf("check exited with %d and printed:\n%s", status, warnings)
	}
}
