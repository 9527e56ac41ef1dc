package config

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// EditSection calls change with the value of a top-level key, and returns the text with the changed value. A missing or
// empty section is passed as an empty list. A list that ends up empty is removed.
func EditSection(text []byte, key string, change func(value *yaml.Node) error) ([]byte, error) {
	if !bytes.HasSuffix(text, []byte("\n")) {
		text = append(slices.Clip(text), '\n')
	}
	lines := slices.Collect(bytes.Lines(text))
	begin, end, err := findSectionLines(lines, key)
	if err != nil {
		return nil, err
	}
	source := bytes.Join(lines[begin:end], nil)
	if begin == end {
		source = []byte(key + ":")
	}
	section, err := parseMapping(source)
	if err != nil {
		return nil, err
	}
	value := section.Content[1]
	if value.Tag == "!!null" {
		*value = yaml.Node{Kind: yaml.SequenceNode}
	}
	if err := change(value); err != nil {
		return nil, err
	}
	var changed []byte
	if value.Kind != yaml.SequenceNode || len(value.Content) > 0 {
		changed, err = MarshalYAML(section)
	}
	return bytes.Join(slices.Concat(lines[:begin], [][]byte{changed}, lines[end:]), nil), err
}

// AppendEntry adds an entry, which is a mapping in YAML, to the list under a top-level key.
func AppendEntry(text []byte, key, entry string) ([]byte, error) {
	return EditSection(text, key, func(list *yaml.Node) error {
		if list.Kind != yaml.SequenceNode {
			return fmt.Errorf("%s is not a list", key)
		}
		n, err := parseMapping([]byte(entry))
		list.Style = 0
		list.Content = append(list.Content, n)
		return err
	})
}

// RemoveEntry deletes the entry with the given name from the list under a top-level key.
func RemoveEntry(text []byte, key, name string) ([]byte, error) {
	return EditSection(text, key, func(list *yaml.Node) error {
		i := slices.Index(list.Content, FindEntry(list, name))
		if i < 0 {
			return fmt.Errorf("the entry %s of %s is in an included file; remove it there", name, key)
		}
		list.Content = slices.Delete(list.Content, i, i+1)
		return nil
	})
}

// MappingValue returns the value of a key in a mapping, or nil. mapping may be nil.
func MappingValue(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; mapping != nil && mapping.Kind == yaml.MappingNode && i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	return nil
}

// FindEntry returns the entry of a list that has the given name, or nil. list may be nil.
func FindEntry(list *yaml.Node, name string) *yaml.Node {
	for i := 0; list != nil && i < len(list.Content); i++ {
		if v := MappingValue(list.Content[i], "name"); v != nil && v.Value == name {
			return list.Content[i]
		}
	}
	return nil
}

// findSectionLines returns the range of lines of a section, without the comments that precede the next one. For a missing
// section, it returns the empty range at the end.
func findSectionLines(lines [][]byte, key string) (begin, end int, err error) {
	root, err := parseMapping(bytes.Join(lines, nil))
	if err != nil {
		return 0, 0, err
	}
	if root.Style == yaml.FlowStyle || root.Column != 1 {
		return 0, 0, errors.New("cannot edit the configuration, because its top-level keys do not start in the first column")
	}
	end = len(lines)
	if i := slices.IndexFunc(lines, func(line []byte) bool { return bytes.HasPrefix(line, []byte("...")) }); i >= 0 {
		end = i // the marker ends the document
	}
	begin = end
	for i := 0; i < len(root.Content); i += 2 {
		if root.Content[i].Value != key {
			continue
		}
		begin = min(root.Content[i].Line-1, end)
		if i+2 < len(root.Content) {
			end = min(root.Content[i+2].Line-1, end)
		}
		break
	}
	for end > begin+1 && (lines[end-1][0] == '#' || len(bytes.TrimSpace(lines[end-1])) == 0) {
		end--
	}
	return begin, end, nil
}

// parseMapping parses a YAML document that consists of a mapping with at least one key.
func parseMapping(text []byte) (*yaml.Node, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("cannot edit the configuration: %w", err)
	}
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode || len(doc.Content[0].Content) == 0 {
		return nil, errors.New("cannot edit the configuration, because it contains no settings")
	}
	return doc.Content[0], nil
}
