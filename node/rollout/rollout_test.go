package rollout

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

// A damaged record of the applied configuration must not block pushes.
func TestDamagedAppliedFileIsTolerated(t *testing.T) {
	r := &Manager{o: Options{DataDir: t.TempDir(), Log: slog.New(slog.NewTextHandler(t.Output(), nil))}}
	file := filepath.Join(r.o.DataDir, appliedFile)
	for text, want := range map[string]uint64{`{"number":7}`: 7, `{"number":7`: 0, "\x00\x00\x00": 0} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := r.lastApplied(); got.Number != want {
			t.Errorf("lastApplied() with %q = %+v, want number %d", text, got, want)
		}
	}
}
