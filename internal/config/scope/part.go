// Package scope splits a configuration into its node-specific part and the part that all nodes share.
package scope

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/config/alias"
	"quorumta/internal/config/source"
	"quorumta/internal/config/strict"
	"quorumta/internal/system/textfile"
)

// nodeKeys are the top-level keys whose values differ between nodes. All others define how the cluster handles
// mail and are the same everywhere.
var nodeKeys = []string{"node", "hostname", "data", "cluster", "admin", "api", "tls", "certificates", "listeners", "web"}

// Part is a subset of a configuration's top-level keys, as YAML that another file can contain unchanged.
// Includes are expanded, but environment variables are not.
type Part struct {
	// Text uses legacy key names, so that older versions can read it.
	Text []byte
	// written is the same text with the key names that the administrator used.
	written []byte
	// Digest is a hash that does not depend on formatting or key order.
	Digest string
	// origins maps a line and column in written to the position in the source file.
	origins map[[2]int]string
}

// Read reads a configuration file and returns its node-specific and shared parts. It does not validate the
// values.
func Read(path string) (node, shared Part, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return node, shared, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return splitParts(path, text)
}

// Parse parses a shared part received from another node. Node-specific keys are dropped.
func Parse(text []byte) (Part, error) {
	_, shared, err := Split(text)
	return shared, err
}

// Split is like Read for a configuration that was received as text.
func Split(text []byte) (node, shared Part, err error) {
	return splitParts("the shared configuration", text)
}

// splitParts parses text, the content of the file at path, into its node-specific and shared parts.
func splitParts(path string, text []byte) (node, shared Part, err error) {
	plain := func(string) strict.Form { return strict.Plain }
	d := &strict.Decoder{ // include paths may contain variables
		File: path, Positions: map[string]strict.Position{}, Files: map[*yaml.Node]string{}, Environment: strict.NewEnvironment(os.LookupEnv, plain),
	}
	tree := source.Read(d, renamedLine.ReplaceAll(text, nil))
	if len(d.Errors) > 0 {
		return node, shared, d.Errors.Sorted()
	}
	if tree.Root == nil || tree.Root.Kind != yaml.MappingNode {
		return node, shared, errors.New("cannot use the configuration: the file contains no settings")
	}
	if node, err = encode(d, selectKeys(tree.Root, true), nil); err != nil {
		return node, shared, err
	}
	shared, err = encode(d, selectKeys(tree.Root, false), RenamedKeys(text))
	return node, shared, err
}

// selectKeys returns a mapping with either the node-specific keys of root or all the others.
func selectKeys(root *yaml.Node, nodeLocal bool) *yaml.Node {
	subset := &yaml.Node{Kind: yaml.MappingNode}
	for i := 0; i+1 < len(root.Content); i += 2 {
		if slices.Contains(nodeKeys, alias.Standard("", root.Content[i].Value)) == nodeLocal {
			subset.Content = append(subset.Content, root.Content[i], root.Content[i+1])
		}
	}
	return subset
}

// mergeCommentPrefix starts the comment that Merge writes.
const mergeCommentPrefix = "# From here on "

// encode converts a mapping to a Part and restores the standard names of the renamed keys.
func encode(d *strict.Decoder, n *yaml.Node, renamed []string) (p Part, err error) {
	p = Part{Digest: hashConfig(n), origins: map[[2]int]string{}}
	if len(n.Content) == 0 {
		return p, nil
	}
	for i := 0; i < len(n.Content); i += 2 {
		lines := strings.SplitAfter(n.Content[i].HeadComment, "\n")
		lines = slices.DeleteFunc(lines, func(l string) bool { return strings.HasPrefix(l, mergeCommentPrefix) })
		n.Content[i].HeadComment = strings.TrimSpace(strings.Join(lines, ""))
	}
	restored := alias.ToStandard(n, renamed)
	if p.written, err = marshal(restored); err != nil {
		return p, err
	}
	if p.Text, err = marshalPortable(restored); err != nil {
		return p, err
	}
	var reparsed yaml.Node
	if err := yaml.Unmarshal(p.written, &reparsed); err != nil || len(reparsed.Content) == 0 {
		return p, fmt.Errorf("internal error: cannot extract the cluster-wide settings: the result is not valid YAML: %w", err)
	}
	p.recordOrigins(d, n, reparsed.Content[0])
	return p, nil
}

// marshal encodes a YAML node with two-space indentation.
func marshal(n *yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(n), e.Close()); err != nil {
		return nil, fmt.Errorf("cannot extract the cluster-wide settings: %w", err)
	}
	return out.Bytes(), nil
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

// Merge joins a node's own part and the shared part into one file, and returns the line at which the shared
// part starts. who is written in a comment that names its source.
func Merge(node, shared Part, source string) (text []byte, line int) {
	text = slices.Concat(node.written, []byte(mergeCommentPrefix+source+"\n"))
	return append(text, shared.written...), bytes.Count(text, []byte("\n")) + 1
}

// Digest returns the hash of the shared part of a configuration's root mapping.
func Digest(root *yaml.Node) string { return hashConfig(selectKeys(root, false)) }

// hashConfig returns a hash of a tree that ignores formatting and key order. It hashes legacy key names, so
// that older versions compute the same digest.
func hashConfig(n *yaml.Node) string {
	h := sha256.New()
	legacy, _ := alias.ToLegacy(n)
	writeCanonical(h, legacy)
	return hex.EncodeToString(h.Sum(nil))
}

// writeCanonical writes a YAML tree to h in canonical form, with mapping keys sorted.
func writeCanonical(h hash.Hash, n *yaml.Node) {
	switch n.Kind {
	case yaml.MappingNode:
		order := make([]int, len(n.Content)/2)
		for i := range order {
			order[i] = 2 * i
		}
		slices.SortStableFunc(order, func(a, b int) int { return strings.Compare(n.Content[a].Value, n.Content[b].Value) })
		_, _ = h.Write([]byte("{"))
		for _, i := range order {
			writeCanonical(h, n.Content[i])
			writeCanonical(h, n.Content[i+1])
		}
		_, _ = h.Write([]byte("}"))
	case yaml.SequenceNode:
		_, _ = h.Write([]byte("["))
		for _, x := range n.Content {
			writeCanonical(h, x)
		}
		_, _ = h.Write([]byte("]"))
	default:
		_, _ = h.Write([]byte(strconv.Quote(n.Value)))
	}
}
