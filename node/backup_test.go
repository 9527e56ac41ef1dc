package node

import (
	"bytes"
	"maps"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/store/backup"
	"quorumta/config/store"
)

// A backup records the floating address, even if the node that makes it has no keepalived.
func TestBackupRecordsTheFloatingAddress(t *testing.T) {
	onFloatingStage(t, func(f *floatingStage) {
		f.undo("n2")
		time.Sleep(30 * time.Second)
		var file bytes.Buffer
		_, err := f.nodes["n2"].backupWriter.writeBackup(f.t.Context(), &file, api.BackupRequest{}, func(api.BackupProgress) {})
		f.must(err)
		head, _, err := backup.Verify(&file)
		f.must(err)
		got, err := store.FloatingAddresses(head.Metadata)
		if want := map[string]int{stageAddress: 21}; err != nil || !maps.Equal(got, want) {
			f.t.Errorf("the backup has the floating addresses %v, %v; want %v", got, err, want)
		}
	})
}
