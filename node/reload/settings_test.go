package reload

import (
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"

	"quorumta/internal/memo"
)

// A change reads the same settings many times on each node, so only the first time may parse and encode them.
func TestSettingsAreParsedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock stands still, so the cache keeps its values
		dir := t.TempDir()
		path := filepath.Join(dir, "quorumta.yaml")
		text := []byte("data: queue\ncluster: {managed_by: push}\npushed_files: f1\napplications:\n")
		for i := range 200 {
			text = fmt.Appendf(text, "  - {name: app%d, clients: [10.0.0.%d], messages: 500/1h}\n", i, i)
		}
		allocations := func(store *memo.Store) float64 {
			g := NewValidator(Options{Path: path, Memo: store})
			return testing.AllocsPerRun(3, func() {
				s, err := g.parseSettings(path, text)
				if err != nil || s.dataDir != filepath.Join(dir, "queue") || !s.managedByPush || !s.hasPushedFiles {
					t.Fatalf("parseSettings() = %+v, %v; want the settings of the text", s, err)
				}
			})
		}
		uncached := allocations(nil)
		cached := allocations(&memo.Store{})
		if cached > uncached/3 {
			t.Errorf("parsing the same settings again makes %.0f allocations, want at most a third of %.0f", cached, uncached)
		}
	})
}
