package setup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/identity"
	"quorumta/config"
	"quorumta/internal/errutil"
	"quorumta/internal/fileutil"
	"quorumta/internal/runas"
)

// ErrBootstrapped is wrapped by Bootstrap if the node is a member of the cluster that it has bootstrapped.
var ErrBootstrapped = errors.New("the node has bootstrapped its cluster")

// Bootstrap permits a node to bootstrap a new cluster at its next start, in the two situations in which it would
// otherwise wait or refuse: without the absent initial members, or, if absent is empty, as a single node that has
// lost its data. It reports whether the permission is new or has changed.
func Bootstrap(f *config.File, absent []string) (changed bool, err error) {
	dir := filepath.Dir(f.Path())
	if _, err := os.Stat(filepath.Join(dir, FirstStartFile)); err != nil && existingData(f) != "" {
		dir = f.DataDir // the node has started, or was restored
	}
	first, err := bootstrapFile(f, dir, absent)
	if err != nil {
		return false, err
	}
	text, err := json.MarshalIndent(first, "", "  ")
	if err != nil {
		return false, err
	}
	path := filepath.Join(dir, FirstStartFile)
	text = append(text, '\n')
	old, _ := os.ReadFile(path) // a missing file differs
	changed = !bytes.Equal(old, text)
	if changed {
		if err := fileutil.ReplaceAtomically(path, text); err != nil {
			return false, fmt.Errorf("cannot write %s: %w", path, err)
		}
	}
	return changed, chownToNode(f, path)
}

// bootstrapFile checks that the node may bootstrap, and returns its new first-start file. absent names the initial
// members to start without.
func bootstrapFile(f *config.File, dir string, absent []string) (FirstStart, error) {
	if existingData(f) != "" {
		id, err := identity.Open(identity.Options{FS: vfs.Default, Dir: f.DataDir, Name: f.Node, Witness: f.Cluster.Witness})
		if err != nil {
			return FirstStart{}, err
		}
		if id.Admitted() {
			err := fmt.Errorf("%s already belongs to a cluster: start the node with quorumta serve", f.DataDir)
			// Mark the error if the node has already bootstrapped in a way that fits this request.
			if first, _ := ReadFirstStart(f.DataDir, f.Node); first.Cluster != "" && !first.Joining && id.Obsolete().Cause == "" {
				first.Absent = absent
				if len(absent) == 0 || first.checkAbsent() == nil {
					err = errutil.Mark(err, ErrBootstrapped)
				}
			}
			return FirstStart{}, err
		}
	}
	first, err := ReadFirstStart(dir, f.Node)
	switch {
	case err != nil:
		return first, err
	case first.Joining || (first.Cluster == "" && len(f.Cluster.Members) > 1):
		return first, fmt.Errorf("%s is a member of an existing cluster and cannot bootstrap a new one: "+
			"if it has lost its data, run quorumta cluster rejoin", f.Node)
	case first.Cluster == "" && existingData(f) != "":
		return first, fmt.Errorf("%s is not empty: start the node with quorumta serve, or move the data away", f.DataDir)
	case first.Cluster == "":
		first = FirstStart{Cluster: randomHex(16), Node: f.Node, Incarnations: map[string]string{f.Node: NewIncarnation()}}
	}
	first.Absent = slices.Compact(slices.Sorted(slices.Values(absent)))
	return first, first.checkAbsent()
}

// checkAbsent verifies that the absent nodes are a minority of the other initial members.
func (s FirstStart) checkAbsent() error {
	initial := strings.Join(slices.Sorted(maps.Keys(s.Incarnations)), ", ")
	if len(s.Absent) == 0 && len(s.Incarnations) > 1 {
		return fmt.Errorf("the cluster bootstraps automatically once %s are running; to start without a missing member, name it with --without", initial)
	}
	for _, name := range s.Absent {
		if _, listed := s.Incarnations[name]; !listed || name == s.Node {
			return fmt.Errorf("--without %s: the node must be an initial member, and must not be this node; the initial members are %s", name, initial)
		}
	}
	if 2*len(s.Absent) >= len(s.Incarnations) {
		return fmt.Errorf("--without %s leaves too few nodes: a majority of the initial members (%s) is required", strings.Join(s.Absent, ","), initial)
	}
	return nil
}

// chownToNode transfers a file that root has written to the account of the node: the configured user,
// or else the owner of the configuration directory.
func chownToNode(f *config.File, path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	account, err := runas.FileOwner(filepath.Dir(f.Path()))
	if f.User != "" {
		account, err = runas.LookupUser(f.User)
	}
	if err == nil {
		err = account.ChownEntries(filepath.Dir(path), filepath.Base(path))
	}
	if err != nil {
		return fmt.Errorf("cannot make the node's user the owner of %s: %w", path, err)
	}
	return nil
}
