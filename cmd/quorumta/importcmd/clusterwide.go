package importcmd

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
)

// addressingKeys are the sections in which the old server's host name serves as a mail domain.
var addressingKeys = []string{"policy", "routers", "rewrites", "dkim"}

// accountsAdvice explains what a cluster needs for the old server's local accounts.
const accountsAdvice = "each node looks up local recipients in its own /etc/passwd and delivers to its own mailboxes; " +
	"give every account that receives mail an alias to a remote address, or share the accounts and mailboxes"

// readsAccounts reports whether the treatment of mail depends on the node's user accounts.
func readsAccounts(f *config.File) bool {
	return slices.ContainsFunc(f.FileRefs(), func(n config.FileRef) bool { return n.Path == "/etc/passwd" })
}

// makeClusterWide makes the settings mean the same on every node: it writes out the old server's host name wherever
// that is a mail domain, and shares the listeners.
func (m *mergedConfig) makeClusterWide() error {
	sharesListeners := m.node.SharesSection("listeners")
	if len(m.only("shared")) == 0 && m.node.Admin.Socket == config.Defaults().Admin.Socket && m.node.Cluster.ManagedBy != "files" {
		sharesListeners = true // the node has its machine to itself
		m.sections = append(m.sections, section{key: "shared", text: "shared: [listeners, web, api, certificates]\n", file: m.node.Path(), line: 1})
	}
	expressions := map[string]bool{}
	schema.Visit(config.Schema(), m.imported.File, func(v schema.Value) {
		if v.Key.Form == strict.Expression {
			expressions[v.Text] = true
		}
	})
	for i, s := range m.sections {
		if s.key != "listeners" && !slices.Contains(addressingKeys, s.key) {
			continue
		}
		changed := false
		text, err := config.EditSection([]byte(s.text), s.key, func(value *yaml.Node) error {
			if s.key == "listeners" {
				changed = m.adaptListeners(value, sharesListeners)
			} else {
				changed = pinHostname(value, expressions, m.imported.Hostname)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("%s: %w", s.key, err)
		}
		if changed {
			m.sections[i].text = string(text)
		}
	}
	return nil
}

// adaptListeners sets the domain of submissions, and limits shared listeners on an address of this machine to this node.
func (m *mergedConfig) adaptListeners(list *yaml.Node, shared bool) (changed bool) {
	scalar := func(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }
	add := func(mapping *yaml.Node, key string, value *yaml.Node) {
		if mapping != nil && mapping.Kind == yaml.MappingNode && config.MappingValue(mapping, key) == nil {
			mapping.Content = append(mapping.Content, scalar(key), value)
			changed = true
		}
	}
	for _, l := range m.imported.Listeners {
		entry := config.FindEntry(list, l.Name)
		add(config.MappingValue(entry, "submission"), "domain", scalar(m.imported.Hostname))
		host, _, _ := net.SplitHostPort(l.Address) // a Unix socket has none
		ip := net.ParseIP(host)
		if shared && !slices.Contains([]string{"", "localhost", "systemd"}, host) && !ip.IsLoopback() && !ip.IsUnspecified() {
			add(entry, "nodes", &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle, Content: []*yaml.Node{scalar(m.node.Node)}})
			m.pinnedListeners = append(m.pinnedListeners, l.Name)
		}
	}
	return changed
}

// expressionToken matches a string literal, or a name with the dot that precedes it.
var expressionToken = regexp.MustCompile(`[rR]"[^"]*"|[rR]'[^']*'|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\.?\w+`)

// pinHostname replaces the variable hostname by a constant in those values below n that are expressions.
func pinHostname(n *yaml.Node, expressions map[string]bool, hostname string) (changed bool) {
	for _, child := range n.Content {
		changed = pinHostname(child, expressions, hostname) || changed
	}
	if n.Kind != yaml.ScalarNode || !expressions[n.Value] {
		return changed
	}
	n.Value = expressionToken.ReplaceAllStringFunc(n.Value, func(token string) string {
		if token != "hostname" {
			return token
		}
		changed = true
		return strconv.Quote(hostname)
	})
	return changed
}
