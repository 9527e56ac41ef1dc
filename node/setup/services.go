package setup

import (
	"encoding/json"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
)

// ServiceTemplate describes the admitting member's web UI or HTTP API.
type ServiceTemplate struct {
	// Key is "web" or "api".
	Key    string `json:"key"`
	Listen string `json:"listen,omitempty"`
	// More holds further configuration keys with JSON values.
	More map[string]string `json:"more,omitempty"`
	// Omitted names the keys that depend on the member's own files or address. Listen is "" if the service cannot
	// run without them.
	Omitted []string `json:"omitted,omitempty"`
}

// ServiceTemplates returns the web UI and the HTTP API of f, as far as another node can use their settings. text is its
// YAML, with includes expanded.
func ServiceTemplates(f *config.File, text []byte) (all []ServiceTemplate, err error) {
	var sections map[string]yaml.Node
	if err := yaml.Unmarshal(text, &sections); err != nil {
		return nil, err
	}
	keys := config.Schema()
	for _, name := range []string{"web", "view", "api"} {
		section := sections[name]
		s := ServiceTemplate{Key: keys.StandardName("", name), More: map[string]string{}}
		s.Listen = map[string]string{"web": f.Web.Listen, "api": f.API.Listen}[s.Key]
		if s.Listen != "" && section.Kind == yaml.MappingNode {
			s.copySettings(f, &section)
			all = append(all, s)
		}
	}
	return all, nil
}

// copySettings fills More and Omitted from the service's section in f. It disables the API if its key file is omitted.
func (s *ServiceTemplate) copySettings(f *config.File, section *yaml.Node) {
	for i := 0; i+1 < len(section.Content); i += 2 {
		name := section.Content[i].Value
		value := section.Content[i+1]
		key := s.Key + "." + name
		needsLocalFile := slices.ContainsFunc(f.FileRefs(), func(n config.FileRef) bool {
			return !n.Pushed && strings.HasPrefix(n.Key+".", key+".")
		})
		if name == "listen" {
			continue
		}
		if needsLocalFile || name == "url" || name == "openid" || (name == "certificate" && !f.ACME.HasCertificate(value.Value)) {
			s.Omitted = append(s.Omitted, key)
		} else {
			s.More[name] = toJSON(value)
		}
	}
	if slices.Contains(s.Omitted, "api.keys") {
		s.Listen = ""
		s.More = nil
	}
}

// toJSON returns a YAML value as JSON in which all scalars are strings, as the configuration's decoder reads them.
func toJSON(n *yaml.Node) string {
	var text strings.Builder
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 {
			text.WriteString(": ")
		} else if i > 0 {
			text.WriteString(", ")
		}
		text.WriteString(toJSON(child))
	}
	switch {
	case n.Kind == yaml.MappingNode:
		return "{" + text.String() + "}"
	case n.Kind == yaml.SequenceNode:
		return "[" + text.String() + "]"
	case n.Tag == "!!null":
		return "null"
	}
	quoted, _ := json.Marshal(n.Value) // a string always encodes
	return string(quoted)
}
