package published

import (
	"flag"
	"os"
	"testing"

	"quorumta/queue/event"
)

const (
	root      = "../../../"
	storedDir = root + "docs/internals/performance"
)

var release = flag.Bool("release", false, "check that the stored fault results support a release")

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
	if err := storedReports(t).CheckRelease(event.Newest); err != nil {
		t.Errorf("repeat the fault runs as described in docs/internals/measurements.md:\n%v", err)
	}
}
