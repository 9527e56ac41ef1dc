package config

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config/strict"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

// Part is a subset of a configuration's top-level keys, as YAML that another file can contain unchanged.
// Includes are expanded, but environment variables are not.
type Part struct {
	// Text uses legacy key names, so that older versions can read it.
	Text []byte
	// originalText is the same text with the key names that the administrator used.
	originalText []byte
	// Digest is a hash that does not depend on formatting or key order.
	Digest string
	// SettingsDigest is like Digest, but does not depend on Files either.
	SettingsDigest string
	// FileSetID is the ID of the pushed files that the part names, or "".
	FileSetID string
	// origins is nil if the part is empty.
	origins *origins
	// tree holds the part's keys, whose positions are in source. shareable holds those sections of a node-specific
	// part's file that are currently cluster-wide.
	tree, shareable *yaml.Node
	source          *strict.Decoder
}

// ReadParts reads a configuration file and returns its node-specific and shared parts. It does not validate the
// values. Like the other functions that take a store, it reuses the results in it. store may be nil.
func ReadParts(store *memo.Store, path string) (node, shared Part, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return node, shared, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return SplitFile(store, path, text)
}

// receivedName replaces the path in messages about a configuration that was received as text.
const receivedName = "the shared configuration"

// ParseSharedPart parses a shared part received from another node. Node-specific keys are dropped.
func ParseSharedPart(store *memo.Store, text []byte) (Part, error) {
	_, shared, err := SplitText(store, text)
	return shared, err
}

// SplitText is like ReadParts for a configuration that was received as text.
func SplitText(store *memo.Store, text []byte) (node, shared Part, err error) {
	return SplitFile(store, receivedName, text)
}

// SplitFile parses text, the content of the file at path, into its node-specific and shared parts.
func SplitFile(store *memo.Store, path string, text []byte) (node, shared Part, err error) {
	keys := Schema()
	d, nodeKeys, sharedKeys, err := splitYAML(keys, path, text, store)
	if err != nil {
		return node, shared, err
	}
	node, err = encodePart(keys, d, nodeKeys)
	if err != nil {
		return node, shared, err
	}
	// The file shares these node-specific sections. CombinedWith returns them to the node if the cluster stops sharing them.
	node.shareable = filterMapping(sharedKeys, keys.IsNodeSpecific)
	shared, err = encodePart(keys, d, sharedKeys)
	return node, shared, err
}

// CombinedWith returns the node-specific part p as it goes with another shared part: without the sections that this one
// shares, and with those that it stops sharing, which the node keeps.
func (p Part) CombinedWith(shared Part) Part {
	if p.shareable == nil || shared.tree == nil {
		return p
	}
	if len(p.shareable.Content) == 0 && MappingValue(shared.tree, sharedSectionsKey) == nil {
		return p
	}
	keys := Schema()
	all := &yaml.Node{Content: slices.Clone(p.tree.Content)}
	if witness := MappingValue(MappingValue(p.tree, "cluster"), "witness"); witness == nil || witness.Value != "true" {
		all.Content = append(all.Content, p.shareable.Content...)
	}
	own, err := encodePart(keys, p.source, filterMapping(all, nodeSpecificKeyTest(keys, shared.tree)))
	if err != nil {
		return p // the same nodes have been encoded before
	}
	return own
}

// StoredProvenancePrefix starts the source of a part that is a stored version.
const StoredProvenancePrefix = "as the cluster has it: "

// provenanceLine matches the comment that MergeParts writes.
var provenanceLine = regexp.MustCompile(`(?m)^` + mergeCommentPrefix + `([^\r\n]*)`)

// Provenance returns the source that was passed to MergeParts for a file's text, or "".
func Provenance(text []byte) string {
	if m := provenanceLine.FindSubmatch(text); m != nil {
		return strings.TrimSpace(string(m[1]))
	}
	return ""
}

// WithProvenance returns text with another source, if it has one.
func WithProvenance(text []byte, source string) []byte {
	return provenanceLine.ReplaceAllLiteral(text, []byte(mergeCommentPrefix+source))
}

// MergeParts joins a node's own part and the shared part into one file, and returns the line at which the shared
// part starts. A comment above that part names its source.
func MergeParts(node, shared Part, source string) (text []byte, line int) {
	text = slices.Concat(node.CombinedWith(shared).originalText, []byte(mergeCommentPrefix+source+"\n"))
	return append(text, shared.originalText...), bytes.Count(text, []byte("\n")) + 1
}
