package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// FormatMembers returns a value for cluster.members in YAML, on one line.
func FormatMembers(members map[string]string) string {
	var entries []string
	for _, name := range slices.Sorted(maps.Keys(members)) {
		entries = append(entries, fmt.Sprintf("%s: %q", name, members[name]))
	}
	return "{" + strings.Join(entries, ", ") + "}"
}

// SetMembers returns the text of a configuration file with another value of cluster.members. The entries that stay keep
// their order and comments.
func SetMembers(text []byte, members map[string]string) ([]byte, error) {
	return EditSection(text, "cluster", func(section *yaml.Node) error {
		list := MappingValue(section, "members")
		if list == nil || list.Kind != yaml.MappingNode {
			return errors.New("cluster.members comes from an included file or a YAML alias")
		}
		var kept []*yaml.Node
		for entry := range slices.Chunk(list.Content, 2) {
			if address, stays := members[entry[0].Value]; stays {
				entry[1].SetString(address)
				kept = append(kept, entry...)
			}
		}
		list.Content = kept
		for _, name := range slices.Sorted(maps.Keys(members)) {
			if MappingValue(list, name) == nil {
				key := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: name}
				list.Content = append(list.Content, key, &yaml.Node{Kind: yaml.ScalarNode, Value: members[name], Style: yaml.DoubleQuotedStyle})
			}
		}
		return nil
	})
}
