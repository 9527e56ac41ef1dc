package rollout

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/node/setup"
)

// pushedDir, next to the configuration file, holds the files of pushed directories. The rollout verifies those.
const pushedDir = "pushed-files"

// FileState says whether a node can use a file.
type FileState string

// The states of a file. They are also the values of a metric's label.
const (
	FilePresent    FileState = ""
	FileMissing    FileState = "missing"
	FileUnreadable FileState = "unreadable"
	FileDifferent  FileState = "different"
)

// InventoryFile is a file that a node's configuration refers to.
type InventoryFile struct {
	// Name is the path as the configuration has it. It is a glob if NoMatch is set.
	Name string `json:"name"`
	// Source identifies the reference. A node that has the same source should have the same files for it.
	Source string    `json:"source"`
	State  FileState `json:"state,omitempty"`
	// NoMatch marks the placeholder for a directory in which no file matches.
	NoMatch bool `json:"no_match,omitempty"`
	// Required is set if mail fails without the file.
	Required bool `json:"required,omitempty"`
	// Local is set if a node-specific key names the file. Its Name may then differ between nodes.
	Local bool `json:"local,omitempty"`
	// NotPushed is set if a push does not distribute the file.
	NotPushed bool `json:"not_pushed,omitempty"`
	// Sum is the keyed checksum, or "" if the content is not compared.
	Sum string `json:"sum,omitempty"`

	path            string
	secret, perNode bool
	// versioned is set if every full node gets the file with the configuration.
	versioned bool
}

// Inventory lists a node's files that the other nodes should also have.
type Inventory []InventoryFile

// ListInventory returns the inventory of f, without checksums. refs lists the files that f refers to.
func ListInventory(f *config.File, refs []config.FileRef) Inventory {
	nodePaths := f.Files()
	for _, n := range refs {
		if !isSharedFileRef(n) {
			nodePaths = append(nodePaths, n.Path)
		}
	}
	all := Inventory{}
	for _, n := range refs {
		if isSharedFileRef(n) && isLocalInput(f, n) {
			all = append(all, inventoryFilesOf(f, n, nodePaths)...)
		}
	}
	return slices.DeleteFunc(all, func(x InventoryFile) bool { return f.Cluster.IsDistinct(x.Name) })
}

// isSharedFileRef reports whether all nodes that have a need should have the same files for it.
func isSharedFileRef(n config.FileRef) bool {
	return !n.IsNodeIdentity && n.Key != "include" && (!n.NodeSpecific || n.Key == "api.keys" || n.Key == "web.passwords")
}

// isLocalInput reports whether n is a file or directory that an administrator must install on the node.
func isLocalInput(f *config.File, n config.FileRef) bool {
	dir, _ := filepath.Abs(filepath.Dir(f.Path())) // the loader has done the same
	switch {
	case n.Kind != schema.File && n.Kind != schema.Directory, strings.HasPrefix(n.Path, filepath.Join(dir, pushedDir)+"/"):
		return false
	case n.ConfiguredPath == "." && strings.Trim(n.Pattern, "*") == "": // any of the node's own files would match
		return false
	}
	return true
}

// perNodeSuffixes end the keys of files that every node needs, but whose content may differ: client certificates,
// tokens that are renewed on each node, and SQLite databases, whose bytes depend on their history.
var perNodeSuffixes = []string{".tls.cert", ".tls.key", "token_file", ".sql.dsn"}

// inventoryFilesOf returns the files for a need, or one entry that says why there are none. A directory's files omit the
// paths in own.
func inventoryFilesOf(f *config.File, n config.FileRef, own []string) (all []InventoryFile) {
	x := InventoryFile{
		Name: filepath.Join(n.ConfiguredPath, n.Pattern), Required: isRequired(f, n),
		Local: n.NodeSpecific, path: n.Path, secret: n.Secret, versioned: n.Pushed,
	}
	x.NotPushed = !n.IsPushable() || !filepath.IsLocal(n.ConfiguredPath)
	x.perNode = slices.ContainsFunc(perNodeSuffixes, func(s string) bool { return strings.HasSuffix(n.Key, s) })
	x.Source = x.Name
	if n.NodeSpecific {
		x.Source = n.Key
	}
	if n.Kind == schema.File {
		x.State = fileStateOf(n.Path)
		return []InventoryFile{x}
	}
	paths, err := n.Files()
	for _, path := range paths {
		name, _ := filepath.Rel(n.Path, path) // both are absolute
		// Editors and Kubernetes leave hidden entries in directories.
		if !slices.Contains(own, path) && !strings.Contains("/"+name, "/.") {
			file := x
			file.Name = filepath.Join(n.ConfiguredPath, name)
			file.path = path
			all = append(all, file)
		}
	}
	if len(all) > 0 {
		return all
	}
	x.NoMatch = true
	x.State = FileMissing
	if err != nil {
		x.State = FileUnreadable
	} else if n.Pattern == "" {
		x.State = fileStateOf(n.Path) // an empty directory will do
	}
	return []InventoryFile{x}
}

// isRequired reports whether mail fails without a file of n. That includes a signing key whose path is computed.
func isRequired(f *config.File, n config.FileRef) bool {
	for i := range f.DKIM {
		if n.Key == fmt.Sprintf("dkim[%d].key", i) {
			return !f.DKIM[i].Optional
		}
	}
	for i := range f.ARC {
		if n.Key == fmt.Sprintf("arc[%d].key", i) {
			return !f.ARC[i].Optional
		}
	}
	return !n.Optional
}

// fileStateOf reports whether a path exists.
func fileStateOf(path string) FileState {
	switch _, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return FileMissing
	case err != nil:
		return FileUnreadable
	}
	return FilePresent
}

// missingRequiredFiles returns the paths of the files that f requires but this machine lacks. refs lists the files that
// f refers to.
func missingRequiredFiles(f *config.File, refs []config.FileRef) (paths []string) {
	for _, x := range ListInventory(f, refs) {
		if x.versioned || !x.Required || x.State != FileMissing {
			continue
		}
		if x.NoMatch {
			paths = append(paths, setup.ResolvePath(filepath.Dir(f.Path()), x.Name))
		} else {
			paths = append(paths, x.path)
		}
	}
	for _, n := range refs {
		if !isSharedFileRef(n) && !n.IsNodeIdentity && !n.Optional && isLocalInput(f, n) && fileStateOf(n.Path) == FileMissing {
			paths = append(paths, n.Path)
		}
	}
	return paths
}

// Names returns the names of the existing files that another node needs to run the same configuration. local
// includes those of node-specific keys. A witness needs no secrets.
func (all Inventory) Names(local, witness bool) (names []string) {
	for _, x := range all {
		if x.State == FilePresent && !x.versioned && (local || !x.Local) && (!witness || (x.Required && !x.secret && !x.Local)) {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
