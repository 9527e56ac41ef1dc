package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
)

// configure adds a fragment to the configuration of a machine, as the introduction of docs/recipes.md describes it.
func (w *world) configure(machine, fragment string) {
	w.t.Helper()
	path := filepath.Join(w.dir, machine, "etc/quorumta/quorumta.yaml")
	text, err := os.ReadFile(path)
	if err != nil {
		w.t.Fatal(err)
	}
	var existing, added yaml.Node
	if err := yaml.Unmarshal(text, &existing); err != nil {
		w.t.Fatal(err)
	}
	if err := yaml.Unmarshal([]byte(fragment), &added); err != nil {
		w.t.Fatal(err)
	}
	addSections(existing.Content[0], added.Content[0])
	var merged strings.Builder
	encoder := yaml.NewEncoder(&merged)
	encoder.SetIndent(2)
	if err := encoder.Encode(&existing); err != nil {
		w.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(merged.String()), 0o640); err != nil {
		w.t.Fatal(err)
	}
}

// addSections merges one YAML mapping into another.
func addSections(existing, added *yaml.Node) {
	for pair := range slices.Chunk(added.Content, 2) {
		key := pair[0]
		value := pair[1]
		switch own := config.MappingValue(existing, key.Value); {
		case own == nil:
			existing.Content = append(existing.Content, key, value)
		case own.Kind == yaml.MappingNode:
			addSections(own, value)
		case own.Kind == yaml.SequenceNode:
			addEntries(own, key, value.Content)
		default:
			*own = *value
		}
	}
}

// addEntries adds entries to the list under key. An entry replaces an existing one of the same name.
func addEntries(list, key *yaml.Node, entries []*yaml.Node) {
	position := len(list.Content)
	switch {
	case strings.Contains(key.LineComment, "above your existing"):
		position = 0
	case key.Value == "routers":
		position--
		if bySender := config.FindEntry(list, "relays"); bySender != nil {
			position = slices.Index(list.Content, bySender)
		}
	}
	for _, entry := range entries {
		if name := config.MappingValue(entry, "name"); name != nil {
			if old := config.FindEntry(list, name.Value); old != nil {
				*old = *entry
				continue
			}
		}
		list.Content = slices.Insert(list.Content, position, entry)
		position++
	}
}
