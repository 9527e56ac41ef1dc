package fetch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// none is a store without snapshots.
type none struct{ Snapshots }

func (none) HasData(string) bool                 { return false }
func (none) List() ([]*raft.SnapshotMeta, error) { return nil, nil }

// Raft may ask again and again for a snapshot that cannot be opened: that must not be a busy loop.
func TestAFailedOpenTakesTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if _, _, err := (snapshots{none{}, &Agent{}}).Open("gone"); err == nil || time.Since(began) < failedPause {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}
