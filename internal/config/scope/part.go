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
	"quorumta/internal/config/strict"
	"quorumta/internal/config/yamledit"
	"quorumta/internal/system/memo"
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
	// origins is nil if the part is empty.
	origins *origins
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

// receivedName replaces the path in messages about a configuration that was received as text.
const receivedName = "the shared configuration"

// Parse parses a shared part received from another node. Node-specific keys are dropped.
func Parse(text []byte) (Part, error) {
	return ParseCached(nil, text)
}

// ParseCached is like Parse, but reuses the results in store.
func ParseCached(store *memo.Store, text []byte) (Part, error) {
	_, shared, err := SplitCached(store, receivedName, text)
	return shared, err
}

// Split is like Read for a configuration that was received as text.
func Split(text []byte) (node, shared Part, err error) {
	return SplitFile(receivedName, text)
}

// SplitFile parses text, the content of the file at path, into its node-specific and shared parts.
func SplitFile(path string, text []byte) (node, shared Part, err error) {
	return SplitCached(nil, path, text)
}

// SplitCached is like SplitFile, but reuses the results in store.
func SplitCached(store *memo.Store, path string, text []byte) (node, shared Part, err error) {
	keys := config.Schema()
	d, nodeKeys, sharedKeys, err := portable.Split(keys, path, text, store)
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
