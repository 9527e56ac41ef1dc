package fileset

import (
	"path/filepath"
	"slices"

	"quorumta/internal/config"
	"quorumta/internal/config/schema"
)

// Sensitivity says where the content of a file may go. Higher values are more restrictive.
type Sensitivity int

const (
	// Public content may be displayed.
	Public Sensitivity = iota
	// Secret content may be copied to other full nodes.
	Secret
	// Identity is a key of a node, of the cluster's CA or for encryption at rest, which never leaves the machine.
	Identity
)

// Classifier returns a function that classifies a file which a need of f names, given its path and content.
func Classifier(f *config.File) func(n config.Need, path string, content []byte) Sensitivity {
	keys := identityOf(f)
	secrets := secrecyOf(f)
	needs := f.Needs()
	return func(n config.Need, path string, content []byte) Sensitivity {
		known := keys
		if n.Kind == schema.File && n.Local {
			known = nil // the list also has the keys of the listeners' certificates
		}
		name, _ := filepath.Rel(filepath.Dir(f.Path()), path) // both are absolute
		switch {
		case known.includes(path, content), slices.ContainsFunc(needs, func(own config.Need) bool { return own.Own && own.Path == path }):
			return Identity
		case secrets.covers(n, name, content):
			return Secret
		}
		return Public
	}
}
