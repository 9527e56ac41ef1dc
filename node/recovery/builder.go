package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/admin/alert"
	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/cluster/store"
	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/node/notify"
	"quorumta/node/oauth"
	"quorumta/node/pki"
	"quorumta/node/setup"
	"quorumta/queue/fallback"
	"quorumta/queue/unconfirmed"
)

// storeMemoryBytes is the memory limit of each store, in bytes.
const storeMemoryBytes = 64 << 20

// dataBuilder builds a new data directory in a subdirectory of the one that it will replace.
type dataBuilder struct {
	dataDir, dir string
	owner        identity.Options
	store        *store.Store
	shards       []uint16 // replicas created so far
}

// buildDir is the subdirectory in which the new data is built.
const buildDir = "unfinished"

// newDataBuilder creates an empty build directory and store, removing any left by an earlier attempt.
func newDataBuilder(f *config.File, cluster, incarnation string) (*dataBuilder, error) {
	if _, err := dataOwner(f); err != nil {
		return nil, err
	}
	r := &dataBuilder{dataDir: f.DataDir, dir: filepath.Join(f.DataDir, buildDir)}
	if err := os.RemoveAll(r.dir); err != nil {
		return nil, fmt.Errorf("cannot remove the files left by an earlier attempt: %w", err)
	}
	if err := os.MkdirAll(r.dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the data directory: %w", err)
	}
	r.owner = identity.Options{FS: vfs.Default, Dir: r.dir, Name: f.Node, Cluster: cluster, Incarnation: incarnation}
	var err error
	r.store, err = openStore(r.dir)
	return r, err
}

// openStore opens the store in a data directory. It fails if a node is using it.
func openStore(dir string) (*store.Store, error) {
	s, err := store.Open(store.Options{
		Dir: dir, FS: vfs.Default, MemoryBytes: storeMemoryBytes, Log: slog.New(slog.DiscardHandler), OnFatal: func(error) {},
	})
	if err != nil {
		return nil, fmt.Errorf("cannot open %s: %w", dir, err)
	}
	return s, nil
}

// oldDataDir is the subdirectory that receives the old data.
const oldDataDir = "before-recover"

// finish closes the store and writes the inherited items, the report, the cluster map and the identity. After
// it, the only way forward is installData.
func (db *dataBuilder) finish(m control.Map, items string, result report) error {
	err := db.store.Close()
	db.store = nil
	if err != nil {
		return err
	}
	if err := setup.SaveCarryover(db.dir, items); err != nil {
		return err
	}
	if err := result.write(db.dir); err != nil {
		return err
	}
	return db.writeIdentity(m)
}

// oldDataMovedFile, in buildDir, records that the old data has been moved aside.
const oldDataMovedFile = "emptied"

// copyUnconfirmed copies the list of messages whose clients got 451 with an unknown commit outcome. The new
// cluster must withdraw them or record them as in doubt.
func (db *dataBuilder) copyUnconfirmed() error {
	text, err := os.ReadFile(filepath.Join(db.dataDir, unconfirmed.FileName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot read the file that lists inbound messages with an unconfirmed commit: %w", err)
	}
	return fileutil.CreateSynced(filepath.Join(db.dir, unconfirmed.FileName), text)
}

// installData moves the old data aside and the new data into place, resuming an interrupted call. The "id"
// file leaves first and arrives last, so no node can start in between. The node's user owns all new files
// before any is in place. The fallback queue and any unreplicated refresh token stay, so that the node hands them to
// the new cluster. So do the open alerts and their notifications, so that each alert is resolved when it ends.
func installData(f *config.File) error {
	dataDir := f.DataDir
	built := filepath.Join(f.DataDir, buildDir)
	old := filepath.Join(f.DataDir, oldDataDir)
	user, err := dataOwner(f)
	if err != nil {
		return err
	}
	if err := user.ChownEntries(dataDir, ".", buildDir); err != nil {
		return fmt.Errorf("cannot make the node's user the owner of the new data: %w", err)
	}
	if _, err := os.Lstat(filepath.Join(built, oldDataMovedFile)); errors.Is(err, fs.ErrNotExist) {
		names, err := listEntries(dataDir, buildDir, copyDir, oldDataDir, setup.CAFingerprintFile,
			pki.CredentialsFile, fallback.Dir, oauth.Dir, alert.FileName, notify.LedgerFile)
		if err != nil {
			return err
		}
		// This puts the "id" file first.
		slices.Reverse(names)
		if err := moveDurably(dataDir, old, names); err != nil {
			return fmt.Errorf("cannot move the old data aside: %w", err)
		}
		if err := user.ChownEntries(dataDir, oldDataDir); err != nil {
			return fmt.Errorf("cannot make the node's user the owner of the old data: %w", err)
		}
		if err := fileutil.CreateSynced(filepath.Join(built, oldDataMovedFile), nil); err != nil {
			return err
		}
	}
	names, err := listEntries(built, oldDataMovedFile)
	if err != nil {
		return err
	}
	if err := moveDurably(built, dataDir, names); err != nil {
		return fmt.Errorf("cannot move the new data into place: %w", err)
	}
	return os.RemoveAll(built)
}

// listEntries returns the names in dir other than those in except, with "id" last.
func listEntries(dir string, except ...string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	id := false
	for _, e := range entries {
		switch name := e.Name(); {
		case name == "id":
			id = true
		case !slices.Contains(except, name):
			names = append(names, name)
		}
	}
	if id {
		names = append(names, "id")
	}
	return names, nil
}

// moveDurably moves the named entries in order, syncing both directories after each.
func moveDurably(from, to string, names []string) error {
	for _, name := range names {
		if err := os.MkdirAll(to, 0o700); err != nil {
			return err
		}
		if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
		if err := errors.Join(fileutil.SyncDir(to), fileutil.SyncDir(from)); err != nil {
			return err
		}
	}
	return nil
}

// nothingToInstall reports whether no finished build is waiting for installData.
func nothingToInstall(dataDir string) bool {
	_, err := os.Lstat(filepath.Join(dataDir, buildDir, "id"))
	return err != nil
}

// writeIdentity writes the node's identity and the cluster map.
func (db *dataBuilder) writeIdentity(m control.Map) error {
	// identity.Open rejects data without an identity, so create the files in an empty directory and move them.
	stagingDir := filepath.Join(db.dir, "papers")
	if err := os.Mkdir(stagingDir, 0o700); err != nil {
		return err
	}
	owner := db.owner
	owner.Dir = stagingDir
	p, err := identity.Open(owner)
	if err != nil {
		return err
	}
	if err := p.SaveMap(m.Encode()); err != nil {
		return err
	}
	if slices.Contains(m.Control.InitialReplicas, p.RaftID()) {
		if err := p.SetStage(identity.StageBootstrapping, 0); err != nil {
			return err
		}
	}
	if err := p.SetStage(identity.StagePresent, db.shards...); err != nil {
		return err
	}
	for _, name := range []string{"map", "id"} {
		if err := os.Rename(filepath.Join(stagingDir, name), filepath.Join(db.dir, name)); err != nil {
			return err
		}
	}
	return errors.Join(os.Remove(stagingDir), fileutil.SyncDir(db.dir))
}

// abandon removes the build directory. It does nothing after finish.
func (db *dataBuilder) abandon() {
	if db.store == nil {
		return
	}
	_ = db.store.Close()
	_ = os.RemoveAll(db.dir)
}
