package schema

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config/strict"
)

// AliasedKeys returns the keys that have two names: the standard name, which the manual documents, and the legacy
// name, which is the only one that older versions accept.
func (s *Schema) AliasedKeys() []*Key { return slices.Clone(s.aliased) }

// FullName returns the key's path without the marker for its own entries, as in "routers[].upstreams".
func (k *Key) FullName() string { return strict.JoinPath(k.parent.Path, k.Name) }

// findAliased returns the aliased key that has name as either of its names in a section, or nil. The section is
// a path in standard names.
func (s *Schema) findAliased(section, name string) *Key {
	for _, k := range s.aliased {
		if (name == k.Name || name == k.LegacyName) && listIndex.ReplaceAllString(section, "") == strings.ReplaceAll(k.parent.Path, "[]", "") {
			return k
		}
	}
	return nil
}

// StandardName returns the standard name of a key in a section.
func (s *Schema) StandardName(section, name string) string {
	if k := s.findAliased(section, name); k != nil {
		return k.Name
	}
	return name
}

// ToLegacy returns a copy of a configuration that uses only legacy names, and the sorted
// paths of the keys that it renamed.
func (s *Schema) ToLegacy(root *yaml.Node) (converted *yaml.Node, paths []string) {
	converted = s.rename(root, "", func(k *Key) string {
		paths = append(paths, k.FullName())
		return k.LegacyName
	}, func(k *Key, name string) bool { return name == k.Name })
	slices.Sort(paths)
	return converted, slices.Compact(paths)
}

// ToStandard returns a copy of a configuration in which the keys at the given paths have
// their standard names. It reverses ToLegacy.
func (s *Schema) ToStandard(root *yaml.Node, paths []string) *yaml.Node {
	return s.rename(root, "", func(k *Key) string { return k.Name }, func(k *Key, _ string) bool { return slices.Contains(paths, k.FullName()) })
}

// rename copies the tree at path and gives the selected keys their new names. A key that is
// set under both names is left unchanged, so that the decoder can report the conflict.
func (s *Schema) rename(n *yaml.Node, path string, newName func(*Key) string, selected func(k *Key, name string) bool) *yaml.Node {
	copied := *n
	copied.Content = slices.Clone(n.Content)
	if n.Kind == yaml.SequenceNode {
		for i, entry := range n.Content {
			copied.Content[i] = s.rename(entry, path+"[]", newName, selected)
		}
	}
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		key := *n.Content[i]
		childPath := strict.JoinPath(path, s.StandardName(path, key.Value))
		if k := s.findAliased(path, key.Value); k != nil && selected(k, key.Value) && !(hasKey(n, k.Name) && hasKey(n, k.LegacyName)) {
			key.Value = newName(k)
		}
		copied.Content[i] = &key
		copied.Content[i+1] = s.rename(n.Content[i+1], childPath, newName, selected)
	}
	return &copied
}

// hasKey reports whether a YAML mapping has a key with this name.
func hasKey(mapping *yaml.Node, name string) bool {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == name {
			return true
		}
	}
	return false
}
