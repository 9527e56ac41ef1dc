package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/identity"
	"quorumta/cluster/store/backup"
	"quorumta/config"
	"quorumta/node/setup"
)

// EarlierRestore returns the result of the completed restore that produced the node's data, or nil if there was
// none. It fails if that restore used another backup than file.
func EarlierRestore(f *config.File, file string) (*Restored, error) {
	r, err := installedReport(f)
	if err != nil || r.Restored == nil {
		return nil, err
	}
	in, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }()
	header, _, err := backup.Verify(in)
	if err != nil {
		return nil, err
	}
	if r.Restored.SourceCluster != header.Cluster || !r.Restored.BackupTime.Equal(header.CreatedAt) {
		return nil, fmt.Errorf("%s was restored from a different backup (cluster %s, created %s); a backup can be restored only into an empty data directory",
			f.DataDir, r.Restored.SourceCluster, r.Restored.BackupTime.Format(time.RFC3339))
	}
	return r.Restored, nil
}

// EarlierRecovery returns the result of the completed recovery that produced the node's data, or nil if there was
// none. It fails if other nodes have joined since, because they may be what has been lost now.
func EarlierRecovery(f *config.File) (*Recovered, error) {
	r, err := installedReport(f)
	if err != nil || r.Recovered == nil {
		return nil, err
	}
	id, err := identity.Open(identity.Options{FS: vfs.Default, Dir: f.DataDir, Name: f.Node})
	if err != nil {
		return nil, err
	}
	now := Recovered{Node: f.Node}
	if _, err := now.readOldMap(id); err != nil {
		return nil, err
	}
	if len(now.LostMembers) > 0 {
		return nil, fmt.Errorf("%s was recovered earlier, and %v have joined its cluster since; if they are permanently lost too, run the recovery without --ensure", f.Node, now.LostMembers)
	}
	return r.Recovered, nil
}

// installedReport returns the report that describes the node's data, or the zero value if there is none.
func installedReport(f *config.File) (report, error) {
	r, err := readReport(f.DataDir)
	if err != nil || r.cluster() == "" {
		return report{}, err
	}
	a, err := setup.ReadAdmission(f)
	if err != nil || a == nil || a.Cluster != r.cluster() {
		return report{}, err
	}
	return r, nil
}

// ReadFormerCluster returns the cluster from which the node was recovered. The result is the zero value if there is
// none, or on error.
func ReadFormerCluster(dataDir string) (setup.FormerCluster, error) {
	r, err := readReport(dataDir)
	if err != nil || r.Recovered == nil {
		return setup.FormerCluster{}, err
	}
	return setup.FormerCluster{ID: r.Recovered.OldCluster, Earlier: r.EarlierClusters, Members: r.OldMembers, RecoveredAt: r.RecoveredAt}, nil
}

// readReport returns the report in a data directory, or the zero value if there is none or it is being replaced.
func readReport(dataDir string) (r report, err error) {
	text, err := os.ReadFile(filepath.Join(dataDir, reportFile))
	if errors.Is(err, fs.ErrNotExist) || !nothingToInstall(dataDir) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return report{}, fmt.Errorf("cannot read the report of the earlier recovery or restore: %w", err)
	}
	return r, nil
}
