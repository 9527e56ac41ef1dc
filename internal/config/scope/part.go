// Package scope splits a configuration into its node-specific part and the part that all nodes share.
package scope

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/config"
	"quorumta/internal/config/portable"
	"quorumta/internal/config/schema"
	"quorumta/internal/config/strict"
	"quorumta/internal/config/yamledit"
	"quorumta/internal/system/textfile"
)

// Part is a subset of a configuration's top-level keys, as YAML that another file can contain unchanged.
// Includes are expanded, but environment variables are not.
type Part struct {
	// Text uses legacy key names, so that older versions can read it.
	Text []byte
	// written is the same text with the key names that the administrator used.
	written []byte
	// Digest is a hash that does not depend on formatting or key order.
	Digest string
	// Settings is like Digest, but does not depend on Files either.
	Settings string
	// Files is the ID of the pushed files that the part names, or "".
	Files string
	// origins maps a line and column in written to the position in the source file.
	origins map[[2]int]string
	// tree holds the part's keys, whose positions are in source. shareable holds those sections of a node-specific
	// part's file that are currently cluster-wide.
	tree, shareable *yaml.Node
	source          *strict.Decoder
}

// Read reads a configuration file and returns its node-specific and shared parts. It does not validate the
// values.
func Read(path string) (node, shared Part, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return node, shared, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return SplitFile(path, text)
}

// Parse parses a shared part received from another node. Node-specific keys are dropped.
func Parse(text []byte) (Part, error) {
	_, shared, err := Split(text)
	return shared, err
}

// Split is like Read for a configuration that was received as text.
func Split(text []byte) (node, shared Part, err error) {
	return SplitFile("the shared configuration", text)
}

// SplitFile parses text, the content of the file at path, into its node-specific and shared parts.
func SplitFile(path string, text []byte) (node, shared Part, err error) {
	keys := config.Schema()
	d, nodeKeys, sharedKeys, err := portable.Split(keys, path, text)
	if err != nil {
		return node, shared, err
	}
	if node, err = encode(keys, d, nodeKeys); err != nil {
		return node, shared, err
	}
	node.shareable = portable.Filter(sharedKeys, keys.IsLocal)
	shared, err = encode(keys, d, sharedKeys)
	return node, shared, err
}

// encode converts a mapping to a Part.
func encode(keys *schema.Schema, d *strict.Decoder, n *yaml.Node) (p Part, err error) {
	p = Part{Digest: portable.Hash(keys, n), origins: map[[2]int]string{}, tree: n, source: d}
	p.Settings = portable.Hash(keys, portable.Filter(n, func(name string) bool { return name != config.PushedFilesKey }))
	if len(n.Content) == 0 {
		return p, nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == config.PushedFilesKey {
			p.Files = n.Content[i+1].Value
		}
	}
	if p.written, err = portable.Marshal(n); err != nil {
		return p, err
	}
	if p.Text, err = portable.MarshalLegacy(keys, n); err != nil {
		return p, err
	}
	var reparsed yaml.Node
	if err := yaml.Unmarshal(p.written, &reparsed); err != nil || len(reparsed.Content) == 0 {
		return p, fmt.Errorf("internal error: cannot extract the cluster-wide settings: the result is not valid YAML: %w", err)
	}
	p.recordOrigins(d, n, reparsed.Content[0])
	return p, nil
}

// recordOrigins fills p.origins by walking the source tree and its re-parsed copy in parallel.
func (p *Part) recordOrigins(d *strict.Decoder, from, to *yaml.Node) {
	at, target := d.At(from), new(strict.Decoder).At(to)
	file := at.File
	if file == "" {
		file = d.File
	}
	if at.Line > 0 {
		p.origins[[2]int{target.Line, target.Column}] = fmt.Sprintf("%s:%d:%d", file, at.Line, at.Column)
		if _, has := p.origins[[2]int{target.Line, 0}]; !has {
			p.origins[[2]int{target.Line, 0}] = fmt.Sprintf("%s:%d", file, at.Line)
		}
	}
	for i := range min(len(from.Content), len(to.Content)) {
		p.recordOrigins(d, from.Content[i], to.Content[i])
	}
}

// Origin returns the source position of a line and column in the part: file:line:column, or file:line if the
// column is 0 or no value starts there.
func (p Part) Origin(line, column int) (location string, ok bool) {
	if location, ok = p.origins[[2]int{line, column}]; !ok {
		location, ok = p.origins[[2]int{line, 0}]
	}
	return location, ok
}

// ComesFrom reports whether an included file has supplied any of the part's settings.
func (p Part) ComesFrom(file string) bool {
	for _, location := range p.origins {
		if strings.HasPrefix(location, file+":") {
			return true
		}
	}
	return false
}

// Beside returns the node-specific part p as it goes with another shared part: without the sections that this one
// shares, and with those that it stops sharing, which the node keeps.
func (p Part) Beside(shared Part) Part {
	if p.shareable == nil || shared.tree == nil {
		return p
	}
	if len(p.shareable.Content) == 0 && yamledit.Value(shared.tree, portable.SharedKey) == nil {
		return p
	}
	keys := config.Schema()
	all := &yaml.Node{Content: slices.Clone(p.tree.Content)}
	if witness := yamledit.Value(yamledit.Value(p.tree, "cluster"), "witness"); witness == nil || witness.Value != "true" {
		all.Content = append(all.Content, p.shareable.Content...)
	}
	own, err := encode(keys, p.source, portable.Filter(all, portable.LocalKeys(keys, shared.tree)))
	if err != nil {
		return p // the same nodes have been encoded before
	}
	return own
}

// StoredSource starts the source of a part that is a stored version.
const StoredSource = "as the cluster has it: "

// sourceLine matches the comment that Merge writes.
var sourceLine = regexp.MustCompile(`(?m)^` + portable.MergeCommentPrefix + `([^\r\n]*)`)

// Source returns the source that was passed to Merge for a file's text, or "".
func Source(text []byte) string {
	if m := sourceLine.FindSubmatch(text); m != nil {
		return strings.TrimSpace(string(m[1]))
	}
	return ""
}

// WithSource returns text with another source, if it has one.
func WithSource(text []byte, source string) []byte {
	return sourceLine.ReplaceAllLiteral(text, []byte(portable.MergeCommentPrefix+source))
}

// Merge joins a node's own part and the shared part into one file, and returns the line at which the shared
// part starts. who is written in a comment that names its source.
func Merge(node, shared Part, source string) (text []byte, line int) {
	text = slices.Concat(node.Beside(shared).written, []byte(portable.MergeCommentPrefix+source+"\n"))
	return append(text, shared.written...), bytes.Count(text, []byte("\n")) + 1
}

// RenamedKeys returns the paths of the keys that were given their legacy names when a part's Text was encoded.
func RenamedKeys(text []byte) []string { return portable.RenamedKeys(text) }
