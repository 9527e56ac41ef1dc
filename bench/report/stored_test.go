package report

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"quorumta/internal/formatversion"
)

const (
	root      = "../../"
	storedDir = root + "docs/internals/performance"
)

var (
	release = flag.Bool("release", false, "check that the stored fault results support a release")
	update  = flag.Bool("update", false, "compact the stored reports and regenerate the figures in the manual")
)

func storedReports(t *testing.T) *Reports {
	t.Helper()
	r, err := Load(os.DirFS(storedDir))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestStoredFaultResultsSupportRelease(t *testing.T) {
	if !*release {
		t.Skip("run make fault-results")
	}
	if err := storedReports(t).CheckRelease(formatversion.Newest); err != nil {
		t.Errorf("repeat the fault runs as described in docs/internals/measurements.md:\n%v", err)
	}
}

func TestManualMatchesStoredReports(t *testing.T) {
	files, err := filepath.Glob(storedDir + "/*.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		checkGenerated(t, file, CompactJSON)
	}
	reports := storedReports(t)
	pages, err := filepath.Glob(root + "docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	required := []string{root + "README.md", root + "docs/internals/measurements.md", root + "docs/internals/sizing.md"}
	for _, page := range slices.Concat(required, pages) {
		checkGenerated(t, page, func(text []byte) ([]byte, error) {
			if slices.Contains(required, page) && !generatedTextPattern.Match(text) {
				t.Errorf("%s has no generated figures", page)
			}
			rendered, err := reports.Render(string(text))
			return []byte(rendered), err
		})
	}
}

// checkGenerated fails if generate would change a file. With -update, it rewrites the file instead.
func checkGenerated(t *testing.T, file string, generate func([]byte) ([]byte, error)) {
	t.Helper()
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	want, err := generate(got)
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	if string(got) == string(want) {
		return
	}
	if !*update {
		t.Errorf("%s is stale; run go test ./bench/report -update", file)
		return
	}
	if err := os.WriteFile(file, want, 0o644); err != nil {
		t.Fatal(err)
	}
}
