package recovery

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/internal/fileutil"
	"quorumta/internal/timeutil"
)

// importPendingFile marks a recovered data directory whose old data has yet to be imported.
const importPendingFile = "import-pending"

// scheduleImport makes the node import its old data when it starts, unless the new shards are known to have all of
// its mail. They lack what only a damaged, incomplete or set-aside replica holds.
func (db *dataBuilder) scheduleImport(r *Recovered) error {
	sources, err := mailimport.Sources(db.dataDir)
	isDamaged := slices.ContainsFunc(r.Shards, func(s Shard) bool { return s.Truncation != "" || s.Condition != "" })
	if err == nil && len(sources) == 1 && !isDamaged && len(r.AbsentShards) == 0 {
		return nil
	}
	return fileutil.CreateSynced(filepath.Join(db.dir, importPendingFile), nil)
}

// ImportOldData adds the mail that a recovery has left in the old data to the running cluster, in the state
// "restored". It retries until the import has finished once or ctx ends. After that, and on other nodes, it does nothing.
func ImportOldData(ctx context.Context, dataDir string, cluster *api.Client, log *slog.Logger) {
	marker := filepath.Join(dataDir, importPendingFile)
	if _, err := os.Lstat(marker); err != nil {
		return
	}
	old := filepath.Join(dataDir, oldDataDir)
	dirs, err := mailimport.Sources(old)
	if err != nil {
		log.Error("cannot read the data from before the recovery; run quorumta queue import on it", "dir", old, "error", err)
	}
	backoff := timeutil.Backoff{Min: time.Second, Max: time.Minute}
	for delay := backoff.Min; timeutil.Sleep(ctx, delay); delay = backoff.Next(delay) {
		results, err := mailimport.Run(ctx, dirs, mailimport.Options{Cluster: cluster, By: ByRecover})
		if err != nil {
			log.Warn("cannot import the data from before the recovery yet; retrying", "dir", old, "error", err)
			continue
		}
		logImport(log, results)
		if err := os.Remove(marker); err != nil {
			log.Warn("cannot record that the data from before the recovery has been imported", "error", err)
		}
		return
	}
}

// logImport logs the result for each directory.
func logImport(log *slog.Logger, results []*mailimport.Result) {
	for _, r := range results {
		if r.IsComplete() {
			log.Info("imported the data from before the recovery", "dir", r.Directory, "messages", len(r.Imported))
			continue
		}
		log.Error("some data from before the recovery is unreadable; other nodes may have its mail, and quorumta queue import shows the details",
			"dir", r.Directory, "messages", len(r.Imported), "incomplete", len(r.Incomplete), "unreadable", len(r.Problems) > 0)
	}
}
