package config

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/memo"
)

// Nodes exchange the shared configuration with legacy key names, because a member that has
// not been upgraded yet accepts no others. A final comment lists the keys that the
// administrator wrote with their standard names. Older versions ignore the comment, and
// this version uses it to restore those names in files and in output.
const renamedComment = "# Written with their legacy names, for older versions: "

var renamedLine = lazyregexp.New(`(?m)^` + renamedComment + `(.*)$`)

// mergeCommentPrefix starts the comment that separates the two parts in a merged file.
const mergeCommentPrefix = "# From here on "

// splitYAML parses text, the content of the file at path, into a mapping with its node-specific keys and one with
// all others. Includes are expanded, but environment variables are not. d has the positions of the nodes. store may be nil.
func splitYAML(keys *schema.Schema, path string, text []byte, store *memo.Store) (d *strict.Decoder, node, shared *yaml.Node, err error) {
	plain := func(string) strict.Form { return strict.Plain }
	d = &strict.Decoder{ // include paths may contain variables
		File: path, Positions: map[string]strict.Position{}, Files: map[*yaml.Node]string{}, Environment: strict.NewEnvironment(os.LookupEnv, plain),
		Memo: store,
	}
	renamed := RenamedKeys(text)
	if renamed != nil {
		text = renamedLine.ReplaceAll(text, nil)
	}
	root := strict.ReadTree(d, text).Root
	if len(d.Errors) > 0 {
		return nil, nil, nil, d.Errors.Sorted()
	}
	if root == nil || root.Kind != yaml.MappingNode {
		return nil, nil, nil, errors.New("cannot use the configuration: the file contains no settings")
	}
	dropMergeComments(root)
	shared = selectKeys(keys, root, false)
	if renamed != nil {
		shared = keys.ToStandard(shared, renamed)
	}
	return d, selectKeys(keys, root, true), shared, nil
}

// dropMergeComments removes the comments that start with mergeCommentPrefix. Edits around one can attach it to any node.
func dropMergeComments(n *yaml.Node) {
	for _, comment := range []*string{&n.HeadComment, &n.FootComment} {
		if strings.Contains(*comment, mergeCommentPrefix) {
			lines := slices.DeleteFunc(strings.SplitAfter(*comment, "\n"), func(l string) bool { return strings.HasPrefix(l, mergeCommentPrefix) })
			*comment = strings.TrimSpace(strings.Join(lines, ""))
		}
	}
	for _, child := range n.Content {
		dropMergeComments(child)
	}
}

// selectKeys returns a mapping with either the node-specific keys of root or all the others.
func selectKeys(keys *schema.Schema, root *yaml.Node, nodeLocal bool) *yaml.Node {
	isLocal := nodeSpecificKeyTest(keys, root)
	subset := filterMapping(root, func(name string) bool { return isLocal(name) == nodeLocal })
	return &yaml.Node{Kind: yaml.MappingNode, Content: subset.Content}
}

// sharedSectionsKey is the cluster-wide key that lists those of the shareableSections sections that are cluster-wide too.
const sharedSectionsKey = "shared"

// shareableSections returns the sections that are node-specific unless sharedSectionsKey lists them.
func shareableSections() []string { return []string{"listeners", "web", "api", "certificates"} }

// nodeSpecificKeyTest returns a function that reports whether a top-level key is node-specific in the configuration root.
func nodeSpecificKeyTest(keys *schema.Schema, root *yaml.Node) func(name string) bool {
	shared := map[string]bool{}
	for _, list := range filterMapping(root, func(name string) bool { return name == sharedSectionsKey }).Content {
		for _, n := range append([]*yaml.Node{list}, list.Content...) { // a single value can stand for a list
			shared[n.Value] = slices.Contains(shareableSections(), n.Value)
		}
	}
	return func(name string) bool { return keys.IsNodeSpecific(name) && !shared[keys.StandardName("", name)] }
}

// filterMapping returns a mapping with those keys of another that match.
func filterMapping(mapping *yaml.Node, matches func(name string) bool) *yaml.Node {
	kept := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Line: mapping.Line, Column: mapping.Column}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if matches(mapping.Content[i].Value) {
			kept.Content = append(kept.Content, mapping.Content[i], mapping.Content[i+1])
		}
	}
	return kept
}

// MarshalYAML encodes a YAML node with two-space indentation.
func MarshalYAML(n *yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(n), e.Close()); err != nil {
		return nil, fmt.Errorf("cannot extract the cluster-wide settings: %w", err)
	}
	return out.Bytes(), nil
}

// marshalLegacy encodes a configuration in the form that all versions can read.
func marshalLegacy(keys *schema.Schema, root *yaml.Node) ([]byte, error) {
	if len(root.Content) == 0 {
		return nil, nil
	}
	legacy, paths := keys.ToLegacy(root)
	text, err := MarshalYAML(legacy)
	if err != nil || len(paths) == 0 {
		return text, err
	}
	return append(text, renamedComment+strings.Join(paths, " ")+"\n"...), nil
}

// RenamedKeys returns the paths of the keys that were given their legacy names by
// marshalLegacy. Pass them to Schema.ToStandard to restore the original names.
func RenamedKeys(text []byte) []string {
	if !bytes.Contains(text, []byte(renamedComment)) { // the regular expression is slow
		return nil
	}
	if m := renamedLine.FindSubmatch(text); m != nil {
		return strings.Fields(string(m[1]))
	}
	return nil
}

// sharedDigest returns the hash of the shared part of a configuration's root mapping.
func sharedDigest(keys *schema.Schema, root *yaml.Node) string {
	return hashYAML(keys, selectKeys(keys, root, false))
}

// hashYAML returns a hash of a tree that ignores formatting and key order. It hashes legacy key names, so
// that older versions compute the same digest.
func hashYAML(keys *schema.Schema, n *yaml.Node) string {
	legacy, _ := keys.ToLegacy(n)
	sum := sha256.Sum256(appendCanonical(nil, legacy))
	return hex.EncodeToString(sum[:])
}

// appendCanonical appends a YAML tree in canonical form, with mapping keys sorted.
func appendCanonical(dst []byte, n *yaml.Node) []byte {
	switch n.Kind {
	case yaml.MappingNode:
		keyIndexes := make([]int, len(n.Content)/2)
		for i := range keyIndexes {
			keyIndexes[i] = 2 * i
		}
		slices.SortStableFunc(keyIndexes, func(a, b int) int { return strings.Compare(n.Content[a].Value, n.Content[b].Value) })
		dst = append(dst, '{')
		for _, i := range keyIndexes {
			dst = appendCanonical(dst, n.Content[i])
			dst = appendCanonical(dst, n.Content[i+1])
		}
		return append(dst, '}')
	case yaml.SequenceNode:
		dst = append(dst, '[')
		for _, x := range n.Content {
			dst = appendCanonical(dst, x)
		}
		return append(dst, ']')
	}
	// AppendQuote would grow dst by only what it needs, and so copy it again and again.
	return append(dst, strconv.Quote(n.Value)...)
}
