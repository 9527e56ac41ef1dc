package group

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// emptyStore is a store without snapshots.
type emptyStore struct{ snapshotStore }

func (emptyStore) HasData(string) bool                 { return false }
func (emptyStore) List() ([]*raft.SnapshotMeta, error) { return nil, nil }

// Raft may retry a snapshot that cannot be opened, which must not become a busy loop.
func TestFailedOpenPausesBeforeReturning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if _, _, err := (manifestSnapshotStore{emptyStore{}, &snapshotAgent{}}).Open("gone"); err == nil || time.Since(start) < openFailurePause {
			t.Errorf("Open() = %v after %v, want an error after failedPause", err, time.Since(start))
		}
	})
}
