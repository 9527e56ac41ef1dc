package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/store"
)

// fileNames returns the paths of the files of the configuration with this text. A witness does not know them.
func (r *Manager) fileNames(ctx context.Context, text []byte) (names []string, err error) {
	shared, err := config.ParseSharedPart(r.o.Memo, text)
	if err != nil || r.o.Witness || r.fetchFiles(ctx, shared.FileSetID) != nil {
		return nil, nil // the settings can still be shown
	}
	m, err := r.files.Manifest(shared.FileSetID)
	if err != nil {
		return nil, err
	}
	for _, f := range m.Files {
		names = append(names, f.Path)
	}
	return names, nil
}

// diffFiles describes how the files of after differ from those of the configuration with the text before.
func (r *Manager) diffFiles(ctx context.Context, before []byte, after config.Part) (string, error) {
	old, err := config.ParseSharedPart(r.o.Memo, before)
	if err != nil || old.FileSetID == after.FileSetID {
		return "", err
	}
	if r.o.Witness {
		return "the pushed files differ; compare them on a full node\n", nil
	}
	if err := errors.Join(r.fetchFiles(ctx, old.FileSetID), r.fetchFiles(ctx, after.FileSetID)); err != nil {
		return "", err
	}
	return r.files.Diff(old.FileSetID, after.FileSetID)
}

// droppedFiles returns notes about the pushed files that a push of shared would remove, or replace by local ones.
func (r *Manager) droppedFiles(shared config.Part) (caveats []string) {
	running := r.runningFileSetID()
	if running != "" && shared.FileSetID == "" {
		return []string{"The running configuration was pushed with its files. With this one, each node uses its own files instead; push a directory to keep distributing them."}
	}
	before, err := r.files.Manifest(running)
	after, secondErr := r.files.Manifest(shared.FileSetID)
	if err != nil || secondErr != nil {
		return nil
	}
	for _, f := range before.Files {
		if _, kept := after.Find(f.Path); f.Overrides && !kept {
			caveats = append(caveats, fmt.Sprintf("This configuration does not include %s, so each node uses its own copy, which may be outdated.", f.Path))
		} else if f.Secret && !kept {
			caveats = append(caveats, "This configuration removes "+f.Path+".")
		}
	}
	return caveats
}

// markChangedFiles returns text, the configuration other, with the values altered that name a file whose content
// differs in running. Comparing the texts then finds the settings that depend on these files.
func (r *Manager) markChangedFiles(text []byte, running, other *config.File) ([]byte, error) {
	if running.PushedFiles == other.PushedFiles || r.o.Witness {
		return text, nil
	}
	before, err := r.files.Manifest(running.PushedFiles)
	after, secondErr := r.files.Manifest(other.PushedFiles)
	var root yaml.Node
	if err := errors.Join(err, secondErr, yaml.Unmarshal(text, &root)); err != nil {
		return nil, err
	}
	changed := store.ChangedFiles(before, after)
	keys := map[string]bool{}
	for _, n := range other.FileRefs() {
		if n.IsPushable() && slices.ContainsFunc(changed, n.Covers) {
			keys[n.Key] = true
		}
	}
	markValues(root.Content[0], "", keys)
	return yaml.Marshal(&root)
}

// markValues alters the scalars below n, which has the given key path, whose paths are among keys.
func markValues(n *yaml.Node, path string, keys map[string]bool) {
	if n.Kind == yaml.ScalarNode && (keys[path] || keys[path+"[0]"]) { // a single value can stand for a list
		n.Value += " (changed)"
	}
	for i, child := range n.Content {
		if n.Kind == yaml.SequenceNode {
			markValues(child, path+"["+strconv.Itoa(i)+"]", keys)
		} else if i%2 == 1 {
			markValues(child, strings.TrimPrefix(path+"."+n.Content[i-1].Value, "."), keys)
		}
	}
}
