package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/internal/runas"
)

const (
	// oldMark follows the name of a file or data directory that has been moved aside.
	oldMark = ".old"
	// movingDir, in a data directory, collects its entries while they are being moved aside.
	movingDir = "moving-aside"
	// importPendingFile, in a new data directory, names the cluster that has yet to import the node's old mail.
	importPendingFile = "rejoin-pending"
	// importedFile, in an old data directory, names the cluster that has imported all of it.
	importedFile = "imported"
)

// oldSuffix returns the suffix for the name of something that is moved aside now.
func oldSuffix(now time.Time) string { return oldMark + now.UTC().Format("-2006-01-02-150405.000") }

// moveDataAside moves the content of a data directory to a new directory next to it or, if that is impossible, inside it.
// It returns that directory, or "" if there is no content. The data directory itself stays, because it may be a mount
// point or a link. Another call completes an interrupted one.
func moveDataAside(dataDir string, now time.Time) (moved string, err error) {
	dataDir = filepath.Clean(dataDir)
	names, err := dataEntries(dataDir)
	if err != nil {
		return "", err
	}
	moving := filepath.Join(dataDir, movingDir)
	if len(names) == 0 && RequireAbsent(moving) == nil {
		return "", nil
	}
	if info, err := os.Lstat(moving); err != nil || !info.IsDir() { // root must not follow a link that the node's user has made
		if err := os.Mkdir(moving, 0o700); err != nil {
			return "", err
		}
	}
	if err := chownLikeParent(moving); err != nil {
		return "", err
	}
	for _, name := range names {
		target := filepath.Join(moving, name)
		if RequireAbsent(target) != nil { // a failed start has created the entry again
			target += oldSuffix(now)
		}
		if err := os.Rename(filepath.Join(dataDir, name), target); err != nil {
			return "", err
		}
		if err := errors.Join(fileutil.SyncDir(moving), fileutil.SyncDir(dataDir)); err != nil {
			return "", err
		}
	}
	moved = dataDir + oldSuffix(now)
	if os.Rename(moving, moved) != nil {
		moved = filepath.Join(dataDir, filepath.Base(moved))
		if err := os.Rename(moving, moved); err != nil {
			return "", err
		}
	}
	return moved, errors.Join(fileutil.SyncDir(filepath.Dir(moved)), fileutil.SyncDir(dataDir))
}

// dataEntries returns the entries that moveDataAside moves. "id" comes first and "log" last, because no node starts on
// a log without an identity, or while the log is locked.
func dataEntries(dataDir string) (names []string, err error) {
	entries, err := os.ReadDir(dataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if !isOldDataName(dataDir, e.Name()) && !slices.Contains([]string{movingDir, importPendingFile, "lost+found"}, e.Name()) {
			names = append(names, e.Name())
		}
	}
	rank := map[string]int{"id": -1, "log": 1}
	slices.SortStableFunc(names, func(a, b string) int { return rank[a] - rank[b] })
	return names, nil
}

// isOldDataName reports whether name is that of a data directory that has been moved aside.
func isOldDataName(dataDir, name string) bool {
	return strings.HasPrefix(name, filepath.Base(dataDir)+oldMark)
}

// OldDataDirs returns the node's data directories that have been moved aside, also by hand, in the order of their names.
func OldDataDirs(f *config.File) (dirs []string, err error) {
	dataDir := filepath.Clean(f.DataDir)
	for _, parent := range []string{filepath.Dir(dataDir), dataDir} {
		entries, err := os.ReadDir(parent)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("cannot list the old data directories: %w", err)
		}
		for _, e := range entries {
			path := filepath.Join(parent, e.Name())
			if info, err := os.Stat(path); err == nil && info.IsDir() && isOldDataName(dataDir, e.Name()) {
				dirs = append(dirs, path)
			}
		}
	}
	return dirs, nil
}

// IsImported reports whether MarkImported has been called for an old data directory and the cluster.
func IsImported(dir, cluster string) bool {
	return namesCluster(filepath.Join(dir, importedFile), cluster)
}

// MarkImported records that the cluster has all mail of an old data directory. A later import would bring back the
// messages that have been delivered and have left the history since.
func MarkImported(dir, cluster string) error {
	return fileutil.ReplaceAtomically(filepath.Join(dir, importedFile), []byte(cluster+"\n"))
}

// IsImportPending reports whether the node has rejoined the cluster, but FinishImport has not been called since.
func IsImportPending(f *config.File, cluster string) bool {
	return namesCluster(filepath.Join(f.DataDir, importPendingFile), cluster)
}

// FinishImport records that the node's old data directories have been read.
func FinishImport(f *config.File) error {
	return os.Remove(filepath.Join(f.DataDir, importPendingFile))
}

// markImportPending makes IsImportPending true. It creates the data directory if that is lost.
func markImportPending(f *config.File, cluster string) error {
	if RequireAbsent(f.DataDir) == nil {
		if err := os.MkdirAll(filepath.Dir(f.DataDir), 0o755); err != nil {
			return err
		}
		if err := errors.Join(os.Mkdir(f.DataDir, 0o700), chownToNode(f, f.DataDir)); err != nil {
			return err
		}
	}
	if err := fileutil.ReplaceAtomically(filepath.Join(f.DataDir, importPendingFile), []byte(cluster+"\n")); err != nil {
		return err
	}
	return chownLikeParent(filepath.Join(f.DataDir, importPendingFile))
}

// chownLikeParent gives an entry that root has created to the owner of its directory.
func chownLikeParent(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	owner, err := runas.FileOwner(filepath.Dir(path))
	if err != nil {
		return err
	}
	return owner.ChownEntries(filepath.Dir(path), filepath.Base(path))
}

// namesCluster reports whether the file at path holds the ID of the cluster. An empty ID matches any.
func namesCluster(path, cluster string) bool {
	text, err := os.ReadFile(path)
	return err == nil && (cluster == "" || strings.TrimSpace(string(text)) == cluster)
}
