package kubecmd

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
	"quorumta/node/setup"
)

// The values configText and files reach the pod unparsed, in the directory release.Files. They are merged here
// and not in the chart, because Helm's YAML 1.1 changes values such as no and 0660.

const (
	// configTextFile is the entry of that directory that holds configText.
	configTextFile = "configText"
	// fileList, in the node's directory, names the files that came from the values.
	fileList = ".chart-files"
)

// chartKeys are the settings on which the chart's other objects depend.
var chartKeys = []string{"node", "data", "cluster.listen", "cluster.members", "admin.socket", "admin.listen", "admin.metrics"}

// mergedConfiguration returns the chart's configuration, overridden by configText.
func (r *release) mergedConfiguration() ([]byte, error) {
	if r.Files == "" {
		return os.ReadFile(r.Source)
	}
	base, err := r.parse(r.Source)
	if err != nil {
		return nil, err
	}
	overrides, err := r.parse(filepath.Join(r.Files, configTextFile))
	if err != nil {
		return nil, err
	}
	for _, path := range chartKeys {
		n := overrides
		for key := range strings.SplitSeq(path, ".") {
			n = yamlChild(n, key)
		}
		if !n.IsZero() {
			return nil, fmt.Errorf("configText sets %s, on which the chart's pods and Services depend; remove it, or set config.%[1]s instead", path)
		}
	}
	addMissingKeys(overrides, base)
	normalizeStyle(overrides)
	text, err := yaml.Marshal(overrides)
	return append([]byte(chartHeader+" from its values. Edits are lost when the pod starts.\n"), text...), err
}

// parse returns the sections of a configuration file, with its includes expanded as if it were in r.Files.
func (r *release) parse(path string) (*yaml.Node, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	d := &strict.Decoder{
		File: filepath.Join(r.Files, filepath.Base(path)), Positions: map[string]strict.Position{}, Files: map[*yaml.Node]string{},
		Environment: strict.NewEnvironment(os.LookupEnv, config.Schema().Form),
	}
	tree := strict.ReadTree(d, text)
	switch {
	case len(d.Errors) > 0:
		return nil, d.Errors.Sorted()
	case len(tree.Warnings) > 0: // "quorumta check" does not see the include, so it cannot warn
		return nil, errors.New(strings.Join(strict.Lines(tree.Warnings), "\n"))
	case tree.Root == nil || tree.Root.Tag == "!!null":
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	case tree.Root.Kind != yaml.MappingNode:
		return nil, fmt.Errorf("%s must consist of sections (key: value); to pass a file to Helm, use --set-file", filepath.Base(path))
	}
	return tree.Root, nil
}

// addMissingKeys adds the keys of base that own lacks, at every level at which both are mappings.
func addMissingKeys(own, base *yaml.Node) {
	if base.Kind != yaml.MappingNode {
		return
	}
	if own.Tag == "!!null" { // an empty section
		*own = yaml.Node{Kind: yaml.MappingNode}
	}
	if own.Kind != yaml.MappingNode {
		return
	}
	for pair := range slices.Chunk(base.Content, 2) {
		if value := yamlChild(own, pair[0].Value); value.IsZero() {
			own.Content = append(own.Content, pair...)
		} else {
			addMissingKeys(value, pair[1])
		}
	}
}

// normalizeStyle removes what the YAML encoder does not reproduce faithfully: comments, block scalars and the flow
// style, in which it writes a missing value as an empty string.
func normalizeStyle(n *yaml.Node) {
	n.HeadComment = ""
	n.LineComment = ""
	n.FootComment = ""
	n.Style &^= yaml.FlowStyle
	if n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 || strings.Contains(n.Value, "\n") {
		n.Style = (n.Style & yaml.TaggedStyle) | yaml.DoubleQuotedStyle
	}
	for _, inner := range n.Content {
		normalizeStyle(inner)
	}
}

// configTextErrors returns the unknown keys and invalid values in configText, with their positions in that text.
func (r *release) configTextErrors() error {
	if r.Files == "" {
		return nil
	}
	path := filepath.Join(r.Files, configTextFile)
	text, err := textfile.Read(path)
	if err == nil {
		_, err = config.Decode(text, path, config.Options{})
	}
	return err
}

// readFiles returns the value files.
func (r *release) readFiles() (fileContents, error) {
	files := fileContents{}
	if r.Files == "" {
		return files, nil
	}
	reserved := []string{configFile, setup.FirstStartFile, filepath.Base(config.PushedFilesDir(configFile))}
	for _, name := range r.podNames() {
		reserved = append(reserved, nodeFiles(name)...)
	}
	dir := os.DirFS(r.Files)
	err := fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case slices.Contains(reserved, name):
			return fmt.Errorf("files has an entry %s, which would replace one of the node's own files; choose another name", name)
		case err != nil || entry.IsDir() || name == configTextFile:
			return err
		}
		files[name], err = fs.ReadFile(dir, name)
		return err
	})
	return files, err
}

// writeFiles copies the value files to dir. It first deletes those of the previous revision, so that a volume has
// no file that the hook has not validated.
func (r *release) writeFiles(dir string) error {
	files, err := r.readFiles()
	if err != nil {
		return err
	}
	previous, err := os.ReadFile(filepath.Join(dir, fileList))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for name := range strings.FieldsSeq(string(previous)) {
		if err := removeWithEmptyParents(dir, name); err != nil {
			return err
		}
	}
	names := slices.Sorted(maps.Keys(files))
	if err := fileutil.ReplaceAtomically(filepath.Join(dir, fileList), []byte(strings.Join(names, "\n"))); err != nil {
		return err
	}
	for _, name := range names {
		if err := os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700); err != nil {
			return err
		}
	}
	return files.write(dir, names...)
}

// removeWithEmptyParents deletes a file below dir, and the directories that this leaves empty.
func removeWithEmptyParents(dir, name string) error {
	if !filepath.IsLocal(name) {
		return fmt.Errorf("%s is damaged, because it lists %s; delete the list", filepath.Join(dir, fileList), name)
	}
	if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for parent := filepath.Dir(name); parent != "."; parent = filepath.Dir(parent) {
		_ = os.Remove(filepath.Join(dir, parent)) // fails unless it is empty
	}
	return nil
}
