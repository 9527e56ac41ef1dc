package setup

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"quorumta/config"
	"quorumta/internal/fileutil"
)

// FirstStartFile is the file beside a node's configuration that permits a start on an empty data
// directory. The first start moves it into that directory.
const FirstStartFile = "first-start.json"

// FirstStart is the content of FirstStartFile.
type FirstStart struct {
	// Cluster is the cluster's random ID.
	Cluster string `json:"cluster"`
	// Node is the node that the file belongs to.
	Node string `json:"node"`
	// Incarnations maps the initial members, or only the joining node, to the incarnations
	// that their certificates name. A node generates its real incarnation at its first start.
	Incarnations map[string]string `json:"incarnations"`
	// Joining is set if the node joins a running cluster instead of bootstrapping one.
	Joining bool `json:"joining,omitempty"`
	// Members maps the members at the time of joining to their addresses.
	Members map[string]string `json:"members,omitempty"`
	// Absent names the initial members that the cluster bootstraps without.
	Absent []string `json:"absent,omitempty"`
}

// NewIncarnation returns a random ID that distinguishes a node from earlier nodes with the same name.
func NewIncarnation() string { return randomHex(8) }

// Write creates the first-start file in dir. It fails if one exists.
func (s FirstStart) Write(dir string) error {
	text, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	if err := fileutil.CreateSynced(filepath.Join(dir, FirstStartFile), append(text, '\n')); err != nil {
		return fmt.Errorf("cannot write first-start.json: %w", err)
	}
	return nil
}

// ReadFirstStart reads the node's first-start file from dir. It returns the zero value if there is none.
func ReadFirstStart(dir, node string) (FirstStart, error) {
	var first FirstStart
	path := filepath.Join(dir, FirstStartFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return first, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &first)
	}
	if err != nil {
		return first, fmt.Errorf("cannot read first-start.json: %w", err)
	}
	if first.Node != node {
		return first, fmt.Errorf("%s is for node %s, but this node is %s: use the file that quorumta init wrote for %[3]s", path, first.Node, node)
	}
	return first, nil
}

// FirstStartDir returns the directory in which the node's first-start file is expected: that of the
// configuration. A single node with a hand-written configuration may keep it where init wrote it,
// beside its certificate.
func FirstStartDir(f *config.File) string {
	dir := filepath.Dir(f.Path())
	keys := filepath.Dir(f.Cluster.TLS.Cert)
	if _, err := os.Stat(filepath.Join(dir, FirstStartFile)); err == nil || existingData(f) != "" {
		return dir
	}
	if first, err := ReadFirstStart(keys, f.Node); err == nil && !first.Joining && len(first.Incarnations) == 1 {
		return keys
	}
	return dir
}

// HasData reports whether a node has run in the data directory of f, or a backup has been restored to it.
func HasData(f *config.File) bool { return existingData(f) != "" }

// WillCreateCluster reports whether the node is an initial member that has never started. A node that joins, rejoins or
// has been restored is not.
func WillCreateCluster(f *config.File) bool {
	first, err := ReadFirstStart(FirstStartDir(f), f.Node)
	return err == nil && first.Cluster != "" && !first.Joining && !HasData(f)
}

// LoadFirstStart returns the file in dir, or else the copy in the data directory,
// which a node needs if it is restarted before it has become a member. The copy's cluster ID is
// omitted: the data directory has its own, which differs after a restore.
func LoadFirstStart(f *config.File, dir string) (FirstStart, error) {
	first, err := ReadFirstStart(dir, f.Node)
	if err != nil || first.Cluster != "" {
		return first, err
	}
	first, err = ReadFirstStart(f.DataDir, f.Node)
	if err != nil {
		return FirstStart{}, nil // opening the identity reports another node's directory
	}
	first.Cluster = ""
	return first, nil
}

// FirstStartClusterID returns the ID of the cluster that a node bootstraps or joins at its first start, and "" afterward.
// Initial members with different shard or replica counts get different IDs and reject each other. Otherwise
// their Raft groups would start with different members, and each side could have a quorum.
func FirstStartClusterID(s FirstStart, f *config.File) string {
	usual := f.Cluster.Replicas == config.Defaults().Cluster.Replicas && f.Cluster.Shards == 0
	if s.Cluster == "" || s.Joining || usual {
		return s.Cluster
	}
	h := sha256.Sum256(fmt.Appendf(nil, "quorumta %s with %d shards of %d replicas", s.Cluster, f.Cluster.Shards, f.Cluster.Replicas))
	return hex.EncodeToString(h[:16])
}

// MoveFirstStart moves the first-start file from dir into the data directory. From then on the identity there
// is authoritative, and a lost data directory is not mistaken for a new one.
func MoveFirstStart(dir, dataDir string) error {
	from := filepath.Join(dir, FirstStartFile)
	to := filepath.Join(dataDir, FirstStartFile)
	err := os.Rename(from, to)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil { // probably another file system: copy and remove
		err = copyAndRemove(from, to)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	err = errors.Join(err, fileutil.SyncDir(dataDir), fileutil.SyncDir(dir))
	if err != nil {
		return fmt.Errorf("cannot save first-start.json to disk: %w", err)
	}
	return nil
}

// copyAndRemove moves a file across file systems.
func copyAndRemove(from, to string) error {
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := fileutil.ReplaceAtomically(to, text); err != nil {
		return err
	}
	return os.Remove(from)
}

// randomHex returns n random bytes in hexadecimal.
func randomHex(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails (crypto/rand since Go 1.24)
	return hex.EncodeToString(b)
}
