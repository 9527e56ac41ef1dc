package store

import (
	"path/filepath"
	"slices"

	"quorumta/config"
	"quorumta/config/schema"
)

// sensitivity says where the content of a file may go. Higher values are more restrictive.
type sensitivity int

const (
	// sensitivityPublic content may be displayed.
	sensitivityPublic sensitivity = iota
	// sensitivitySecret content may be copied to other full nodes.
	sensitivitySecret
	// sensitivityIdentity is a key of a node, of the cluster's CA or for encryption at rest, which never leaves the machine.
	sensitivityIdentity
)

// newSensitivityClassifier returns a function that classifies a file which a need of f names, given its path and content.
func newSensitivityClassifier(f *config.File) func(n config.FileRef, path string, content []byte) sensitivity {
	keys := readIdentityKeys(f)
	secrets := findSecretTables(f)
	refs := f.FileRefs()
	return func(n config.FileRef, path string, content []byte) sensitivity {
		known := keys
		if n.Kind == schema.File && n.NodeSpecific {
			known = nil // the list also has the keys of the listeners' certificates
		}
		name, _ := filepath.Rel(filepath.Dir(f.Path()), path) // both are absolute
		switch {
		case known.includes(path, content), slices.ContainsFunc(refs, func(own config.FileRef) bool { return own.IsNodeIdentity && own.Path == path }):
			return sensitivityIdentity
		case secrets.isSecretFile(n, name, content):
			return sensitivitySecret
		}
		return sensitivityPublic
	}
}
