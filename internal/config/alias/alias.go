// Package alias lists the configuration keys that have two names: the standard name, which
// the manual documents, and the legacy name, which is the only one that older versions accept.
// Both names mean the same.
package alias

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Key is a configuration key with two names.
type Key struct {
	// Section is the path of the mapping that contains the key, in standard names and with []
	// for list entries. It is "" at the top level.
	Section          string
	Standard, Legacy string
}

// Keys returns all keys that have two names.
func Keys() []Key {
	return []Key{
		{"", "web", "view"},
		{"web.roles", "viewer", "look"},
		{"web.roles", "operator", "operate"},
		{"web.roles", "admin", "administer"},
		{"listeners[]", "deduplicate", "once"},
		{"lookups[]", "cache_ttl", "keep"},
		{"lookups[]", "negative_ttl", "keep_missing"},
		{"routers[]", "upstreams", "ways_out"},
	}
}

// Path returns the key's full path in standard names.
func (k Key) Path() string { return join(k.Section, k.Standard) }

var listIndex = regexp.MustCompile(`\[\d*\]`)

// Find returns the key that name refers to in a section, by either of its names. The section
// is a path in standard names. List indexes, as in "routers[2]", are ignored.
func Find(section, name string) (Key, bool) {
	for _, k := range Keys() {
		if (name == k.Standard || name == k.Legacy) && listIndex.ReplaceAllString(section, "") == strings.ReplaceAll(k.Section, "[]", "") {
			return k, true
		}
	}
	return Key{}, false
}

// Standard returns the standard name of a key in a section.
func Standard(section, name string) string {
	if k, ok := Find(section, name); ok {
		return k.Standard
	}
	return name
}

// ToLegacy returns a copy of a configuration that uses only legacy names, and the sorted
// paths of the keys that it renamed.
func ToLegacy(root *yaml.Node) (converted *yaml.Node, paths []string) {
	converted = rename(root, "", func(k Key) string {
		paths = append(paths, k.Path())
		return k.Legacy
	}, func(k Key, name string) bool { return name == k.Standard })
	slices.Sort(paths)
	return converted, slices.Compact(paths)
}

// ToStandard returns a copy of a configuration in which the keys at the given paths have
// their standard names. It reverses ToLegacy.
func ToStandard(root *yaml.Node, paths []string) *yaml.Node {
	return rename(root, "", func(k Key) string { return k.Standard }, func(k Key, _ string) bool { return slices.Contains(paths, k.Path()) })
}

// rename copies the tree at path and gives the selected keys their new names. A key that is
// set under both names is left unchanged, so that the decoder can report the conflict.
func rename(n *yaml.Node, path string, newName func(Key) string, selected func(k Key, name string) bool) *yaml.Node {
	copied := *n
	copied.Content = slices.Clone(n.Content)
	if n.Kind == yaml.SequenceNode {
		for i, entry := range n.Content {
			copied.Content[i] = rename(entry, path+"[]", newName, selected)
		}
	}
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		key := *n.Content[i]
		below := join(path, Standard(path, key.Value))
		if k, ok := Find(path, key.Value); ok && selected(k, key.Value) && !(hasKey(n, k.Standard) && hasKey(n, k.Legacy)) {
			key.Value = newName(k)
		}
		copied.Content[i], copied.Content[i+1] = &key, rename(n.Content[i+1], below, newName, selected)
	}
	return &copied
}

func hasKey(mapping *yaml.Node, name string) bool {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == name {
			return true
		}
	}
	return false
}

func join(section, name string) string { return strings.TrimPrefix(section+"."+name, ".") }
