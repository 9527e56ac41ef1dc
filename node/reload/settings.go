package reload

import (
	"cmp"
	"fmt"

	"quorumta/config"
	"quorumta/internal/textfile"
)

// settings is the YAML of a configuration.
type settings struct {
	// text may include other files, and complete does not.
	text, expandedText []byte
	// digest covers both the node-specific and the shared part.
	digest string
	// dataDir is the data directory, and deployed is set if another tool owns the files.
	dataDir           string
	externallyManaged bool
	// managedByPush is set for cluster.managed_by: push, and hasPushedFiles if the settings name the files of a version.
	managedByPush, hasPushedFiles bool
}

// readSettings reads the configuration file at path.
func (g *Validator) readSettings(path string) (settings, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return settings{}, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return g.parseSettings(path, text)
}

// parseSettings parses text as the content of the file at path. It validates only the syntax.
func (g *Validator) parseSettings(path string, text []byte) (settings, error) {
	f, err := config.DecodeLeniently(g.o.Memo, text, path, "") // reports errors as loading does
	if err != nil {
		return settings{}, err
	}
	own, shared, err := config.SplitFile(g.o.Memo, path, text)
	if err != nil {
		return settings{}, err
	}
	s := settings{
		text: text, expandedText: text, digest: own.Digest + shared.Digest, dataDir: f.DataDir,
		externallyManaged: f.Cluster.ManagedBy == "files", managedByPush: f.Cluster.ManagedBy == "push", hasPushedFiles: f.PushedFiles != "",
	}
	if config.HasIncludes(g.o.Memo, text) {
		s.expandedText, _ = config.MergeParts(own, shared, cmp.Or(config.Provenance(text), "the last accepted configuration"))
	}
	return s, nil
}

// withoutIncludes returns the same settings in a form that later edits of included files do not change.
func (s settings) withoutIncludes() settings {
	s.text = s.expandedText
	return s
}
