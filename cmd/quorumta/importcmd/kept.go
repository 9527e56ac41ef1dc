package importcmd

import (
	"fmt"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/value"
)

// hasOwnCertificate reports whether the converted configuration has a certificate other than that of the node for
// which it was imported. An import refers to the node's if the old server generates its own.
func (m *mergedConfig) hasOwnCertificate() bool {
	return !slices.Contains([]string{"", m.node.TLS.Cert, filepath.Join(m.trialDir, "mx.pem")}, m.imported.TLS.Cert)
}

// keepsCertificateSection reports whether the converted configuration leaves one of certificateKeys to the node.
func (m *mergedConfig) keepsCertificateSection(key string) bool {
	if m.hasOwnCertificate() {
		return false
	}
	if key == "tls" && len(m.imported.sections.only(key)) > 0 {
		return m.imported.TLS == value.TLSSection{Cert: m.imported.TLS.Cert, Key: m.imported.TLS.Key}
	}
	return len(m.imported.allSections().only(key)) == 0
}

// reconcileKept handles the node's settings that cannot be kept as whole, unchanged sections.
func (m *mergedConfig) reconcileKept() error {
	if len(m.imported.Alerts.Channels) == 0 {
		if err := m.inherit("alerts", "channels"); err != nil {
			return err
		}
	}
	if !m.hasOwnCertificate() {
		if err := m.inherit("tls", "cert", "key", "acme"); err != nil {
			return err
		}
	}
	return m.dropUnknownExceptions()
}

// inherit copies the named settings of the node to an imported section that lacks them.
func (m *mergedConfig) inherit(key string, names ...string) error {
	own := m.node.allSections().only(key)
	if slices.Contains(m.keptKeys, key) || len(own) == 0 {
		return nil
	}
	root, err := parseRoot([]byte(own[0].text))
	if err != nil {
		return fmt.Errorf("%s: %s: %w", own[0].file, key, err)
	}
	return m.editSection(key, func(imported *yaml.Node) error {
		// root.Content[1] is the section's mapping, whose keys and values alternate.
		for pair := range slices.Chunk(root.Content[1].Content, 2) {
			if name := pair[0].Value; slices.Contains(names, name) && config.MappingValue(imported, name) == nil {
				imported.Content = append(imported.Content, pair...)
			}
		}
		return nil
	})
}

// dropUnknownExceptions removes the routers that the import has replaced from the node's next_hop_check.except.
func (m *mergedConfig) dropUnknownExceptions() error {
	if !slices.Contains(m.keptKeys, "next_hop_check") {
		return nil
	}
	var remaining []string
	for _, name := range m.node.NextHopCheck.Except {
		if slices.ContainsFunc(m.imported.Routers, func(r config.Router) bool { return r.Name == name }) {
			remaining = append(remaining, name)
		} else {
			m.droppedExceptions = append(m.droppedExceptions, name)
		}
	}
	if m.droppedExceptions == nil {
		return nil
	}
	return m.editSection("next_hop_check", func(check *yaml.Node) error {
		list := config.MappingValue(check, "except")
		if list == nil { // the check of the merged file reports the routers
			return nil
		}
		return list.Encode(remaining)
	})
}

// editSection changes the value of a top-level key, unless an included file has it.
func (m *mergedConfig) editSection(key string, change func(value *yaml.Node) error) error {
	i := slices.IndexFunc(m.sections, func(s section) bool { return s.key == key })
	if i < 0 {
		return nil
	}
	text, err := config.EditSection([]byte(m.sections[i].text), key, change)
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	m.sections[i].text = string(text)
	return nil
}
