package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/fileutil"
)

// reportFile records how a data directory was built. It is written before the swap and kept, so that a resumed
// command can report the result, and a recovered node knows the cluster that it has replaced.
const reportFile = "salvage.json"

// report holds the result of either a recovery or a restore.
type report struct {
	Recovered *Recovered `json:"recovered,omitempty"`
	Restored  *Restored  `json:"restored,omitempty"`

	// The remaining fields complete the setup.FormerCluster of a recovery. Commands do not print them.
	EarlierClusters []string         `json:"earlier,omitempty"`
	OldMembers      []control.Member `json:"old_members,omitempty"`
	RecoveredAt     time.Time        `json:"recovered_at,omitzero"`
}

// command returns the command that wrote the report.
func (r report) command() string {
	if r.Restored != nil {
		return "quorumta cluster restore"
	}
	return "quorumta recover"
}

// cluster returns the ID of the cluster that the command created.
func (r report) cluster() string {
	switch {
	case r.Restored != nil:
		return r.Restored.Cluster
	case r.Recovered != nil:
		return r.Recovered.Cluster
	}
	return ""
}

// write writes the report durably to dir.
func (r report) write(dir string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := fileutil.ReplaceAtomically(filepath.Join(dir, reportFile), append(text, '\n')); err != nil {
		return fmt.Errorf("cannot write the recovery report: %w", err)
	}
	return nil
}

// pendingReport returns the report of a finished build that has not been installed. ok is false if there is
// none.
func pendingReport(dataDir string) (r report, ok bool, err error) {
	if nothingToInstall(dataDir) {
		return r, false, nil
	}
	// The report is moved before "id", so it may already be in place.
	text, err := os.ReadFile(filepath.Join(dataDir, buildDir, reportFile))
	if errors.Is(err, fs.ErrNotExist) {
		text, err = os.ReadFile(filepath.Join(dataDir, reportFile))
	}
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return r, true, fmt.Errorf("cannot read the report of the interrupted recovery or restore: %w", err)
	}
	return r, true, nil
}

// CheckInterrupted returns an error if an interrupted recovery or restore has left the data directory half replaced.
func CheckInterrupted(dataDir string) error {
	r, ok, err := pendingReport(dataDir)
	if err != nil || !ok {
		return err
	}
	return fmt.Errorf("%s was interrupted in its final step, so %s contains a mix of old and new data; run %s again to finish",
		r.command(), dataDir, r.command())
}

// RemoveLeftovers removes the leftovers of a failed recovery or restore. The caller must have the node's store open.
func RemoveLeftovers(dataDir string) error {
	return errors.Join(os.RemoveAll(filepath.Join(dataDir, buildDir)), os.RemoveAll(filepath.Join(dataDir, copyDir)))
}
