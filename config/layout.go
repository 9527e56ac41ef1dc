package config

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"quorumta/config/strict"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

// A Part has its includes expanded. The functions in this file put them back, so that the included files stay in use.

// IncludeLayout returns the top-level entries of the file at path that include other files, as they are written. It leaves
// out node-specific sections.
func IncludeLayout(path string) (string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return "", err
	}
	root := parseRoot(nil, text)
	isLocal := nodeSpecificKeyTest(Schema(), root)
	kept := filterMapping(root, func(name string) bool { return !isLocal(name) && includesFiles(root, name) })
	if len(kept.Content) == 0 {
		return "", nil
	}
	layout, err := MarshalYAML(kept)
	return string(layout), err
}

// RestoreIncludes puts the include entries of layout back into text, a configuration for the file at path, and returns
// the result. A top-level entry is restored only if its included files expand to exactly the settings that it replaces.
func RestoreIncludes(path string, text, layout []byte) []byte {
	entries := parseRoot(nil, layout)
	for i := 0; i+1 < len(entries.Content); i += 2 {
		if !includesFiles(entries, entries.Content[i].Value) {
			continue
		}
		restored, err := restoreIncludeEntry(path, text, entries.Content[i], entries.Content[i+1])
		if err != nil {
			continue // the included files are not here
		}
		node, shared, err := SplitFile(nil, path, text)
		restoredNode, restoredShared, restoredErr := SplitFile(nil, path, restored)
		if err == nil && restoredErr == nil && node.Digest == restoredNode.Digest && shared.Digest == restoredShared.Digest {
			text = restored
		}
	}
	return text
}

// restoreIncludeEntry returns text with one top-level entry in the place of the sections that it expands to.
func restoreIncludeEntry(path string, text []byte, key, content *yaml.Node) ([]byte, error) {
	entry, err := MarshalYAML(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{key, content}})
	if err != nil {
		return nil, err
	}
	_, node, shared, err := splitYAML(Schema(), path, entry, nil)
	if err != nil {
		return nil, err
	}
	root := parseRoot(nil, text)
	if old := MappingValue(root, key.Value); old != nil {
		*old = *content
		return MarshalYAML(root)
	}
	root = filterMapping(root, func(name string) bool {
		return MappingValue(node, name) == nil && MappingValue(shared, name) == nil
	})
	root.Content = append(root.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key.Value}, content)
	folded, err := MarshalYAML(root)
	if Provenance(folded) == "" { // the comment was above a removed section
		folded = append(folded, mergeCommentPrefix+Provenance(text)+"\n"...)
	}
	return folded, err
}

// parseRoot returns the top-level mapping of text without expanding includes. It is empty if text is invalid.
func parseRoot(store *memo.Store, text []byte) *yaml.Node {
	root, err := strict.ParseRoot(store, textfile.NormalizeUnquotedSpaces(text))
	if err != nil || root == nil {
		return &yaml.Node{Kind: yaml.MappingNode}
	}
	return root
}

// HasIncludes reports whether the text of a configuration includes other files.
func HasIncludes(store *memo.Store, text []byte) bool {
	root := parseRoot(store, text)
	return MappingValue(root, "include") != nil || hasListInclude(root)
}

// includesFiles reports whether the named top-level entry includes other files.
func includesFiles(root *yaml.Node, name string) bool {
	return name == "include" || hasListInclude(MappingValue(root, name))
}

// hasListInclude reports whether a list at or below n, which may be nil, includes other files.
func hasListInclude(n *yaml.Node) bool {
	return n != nil && slices.ContainsFunc(n.Content, func(child *yaml.Node) bool {
		return (n.Kind == yaml.SequenceNode && MappingValue(child, "include") != nil) || hasListInclude(child)
	})
}
