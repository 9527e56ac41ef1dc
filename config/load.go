package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"

	"go.yaml.in/yaml/v3"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

// Load reads and validates a configuration file and its includes. A non-empty node overrides the node name in
// the file. All validation errors are returned together as Faults.
func Load(path, node string) (*File, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return LoadText(text, path, Options{Node: node})
}

// Options changes how a configuration is loaded.
type Options struct {
	// Node overrides the node name in the file, unless it is empty.
	Node string
	// BaseDir returns the absolute directory at which the relative path n.ConfiguredPath starts. n has no Path yet. If
	// BaseDir is nil or returns "", that is the main file's directory. It does not apply to includes.
	BaseDir func(n FileRef) string
	// StandIns, if set, replace what cannot be checked on a machine without the secrets.
	StandIns *StandIns
	// ReadFromStore reads the versioned files from the store, for a version other than the one in the directory.
	ReadFromStore bool
	// IgnoreEdits does the same if the node is managed by pushes. The node sets it, but not the commands that test edits.
	IgnoreEdits bool
	// NodeIsRunning tolerates unusable certificate files, for a node that has loaded them before. A CandidatePath implies it.
	NodeIsRunning bool
	// ReplacedPaths lists the absolute paths of the files and directories that are read from below the directory CopiesDir.
	ReplacedPaths []string
	CopiesDir     string
	// Memo, if set, shares parsed files and expressions with the other configurations that are loaded with it.
	Memo *memo.Store
}

// LoadText is like Load, but takes the content of the file at path from text.
func LoadText(text []byte, path string, o Options) (*File, error) { return load(text, path, o, true) }

// Decode is like LoadText, but reports only errors of syntax, unknown keys and values of the wrong type. The
// result may be incomplete, and serves only to inspect values, needs and secrets.
func Decode(text []byte, path string, o Options) (*File, error) { return load(text, path, o, false) }

func load(text []byte, path string, o Options, validate bool) (*File, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("cannot determine the absolute path of the configuration file: %w", err)
	}
	keys := Schema()
	errs := newDecoder(keys, path)
	errs.Memo = o.Memo
	if o.StandIns != nil {
		errs.Environment.StandIn = variableStandIn(keys)
	}
	f := decode(keys, strict.ReadTree(errs, text), errs)
	if f != nil {
		if o.Node != "" {
			f.Node = o.Node
		}
		if f.Cluster.Listen == "" { // a file shared by all nodes cannot specify this address
			f.Cluster.Listen = f.Cluster.Members[f.Node]
		}
		f.path = absolute
		f.normalizeWildcardAddresses()
		f.stripHostBrackets()
		_, f.setsPerClient = errs.Positions["limits.per_client"]
		f.resolvePaths(o)
		if o.StandIns != nil {
			f.useStandIns(o.StandIns)
		}
		if validate {
			c := checker{Decoder: errs, file: f, reported: map[string][]string{}, nodeIsRunning: o.NodeIsRunning || f.IsCandidate()}
			c.checkAll()
			c.checkSharedSections()
			f.selectListeners()
		}
	}
	if len(errs.Errors) > 0 {
		return nil, errs.Errors.Sorted()
	}
	return f, nil
}

// parse decodes a file without validating it. The File is nil if the file or one of its includes has a syntax
// or include error.
func parse(keys *schema.Schema, path string) (*File, *strict.Decoder, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	d := newDecoder(keys, path)
	d.Environment.StandIn = variableStandIn(keys) // an unset secret must not hide the position of its key
	return decode(keys, strict.ReadTree(d, text), d), d, nil
}

// newDecoder returns a strict decoder for the configuration file at path.
func newDecoder(keys *schema.Schema, path string) *strict.Decoder {
	return &strict.Decoder{
		File: path, Positions: map[string]strict.Position{}, Files: map[*yaml.Node]string{}, Ignored: map[string]string{}, Suggest: suggest,
		Environment: strict.NewEnvironment(os.LookupEnv, keys.Form), StandardName: keys.StandardName,
	}
}

// decode converts a YAML tree to a File with defaults. It returns nil if reading the tree produced errors,
// because an incomplete tree would cause misleading ones.
func decode(keys *schema.Schema, tree *strict.Tree, d *strict.Decoder) *File {
	if len(d.Errors) > 0 {
		return nil
	}
	f := Defaults()
	f.sources = sources{
		files: tree.Files, includeWarnings: tree.Warnings, ignored: d.Ignored, environment: d.Environment, positions: &positionIndex{}, memo: d.Memo,
	}
	if tree.Root != nil {
		f.digest = sharedDigest(keys, tree.Root)
		f.ownDigest = hashYAML(keys, filterMapping(tree.Root, nodeSpecificKeyTest(keys, tree.Root)))
		d.Decode(effectiveKeys(keys, tree.Root), reflect.ValueOf(f).Elem(), "")
	}
	return f
}
