package node

import (
	"context"
	"slices"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

// isInCheckout reports whether the configuration file at path is in an export that has not been installed on a node.
func isInCheckout(store *memo.Store, path, name string) bool {
	text, _ := textfile.Read(path) // the check reports any error
	f, _ := config.DecodeLeniently(store, text, path, name)
	return f != nil && f.IsCheckout()
}

// DefectKeys returns the sorted keys of the defects that a check without secrets finds in the configuration at path.
func DefectKeys(ctx context.Context, path string) (keys []string) {
	o := CheckOptions{Path: path, NoSecrets: true, Force: true, memo: &memo.Store{}}
	// An invalid configuration fails its check regardless of these keys.
	_, _ = checkFile(ctx, o, func() *config.File { return nil }, func(_ *config.File, defects []strict.Finding) []strict.Finding {
		for _, x := range defects {
			keys = append(keys, x.Key)
		}
		return defects
	})
	slices.Sort(keys)
	return keys
}

// withoutKeys returns the findings whose keys are not listed.
func withoutKeys(findings []strict.Finding, keys []string) []strict.Finding {
	others := make([]strict.Finding, len(keys))
	for i, key := range keys {
		others[i].Key = key
	}
	return withoutFindings(findings, others)
}

// LoadForSimulation is like config.LoadAny, but gives a checkout stand-ins for the files that it lacks. cleanup, which is
// never nil, removes them.
func LoadForSimulation(path, name string) (f *config.File, cleanup func(), err error) {
	if isInCheckout(nil, path, name) {
		return loadForCheck(CheckOptions{Path: path, Node: name, NoSecrets: true})
	}
	f, err = config.LoadAny(path, name)
	return f, func() {}, err
}
