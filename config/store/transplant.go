package store

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/internal/lazyregexp"
)

// machineKeys are the keys that tie a configuration to its machine and cluster.
var machineKeys = []string{
	"node", "data", "cluster.listen", "cluster.zone", "cluster.members", "cluster.tls", "admin.socket", "admin.queue", "admin.listen",
}

// bindingKey matches the other keys whose values are local addresses.
var bindingKey = lazyregexp.New(`^(listeners\[\d+\]\.address|(web|api)\.listen|admin\.metrics|tls\.acme\.\w+)$`)

// TargetMachine is the new home of a node.
type TargetMachine struct {
	// Generated is the configuration that init has written for it.
	Generated []byte
	// Hostname is its SMTP host name, and Host its address.
	Hostname, Host string
	// KeyFile is the path of its encryption keys, or "" to keep the snapshot's setting.
	KeyFile string
}

// AdaptToMachine returns the snapshot's configuration with the identity and addresses of another machine.
func (s *Snapshot) AdaptToMachine(m TargetMachine) ([]byte, error) {
	root, err := parseMapping([]byte(s.Text))
	if err != nil {
		return nil, err
	}
	generated, err := parseMapping(m.Generated)
	if err != nil {
		return nil, err
	}
	for _, key := range machineKeys {
		path := strings.Split(key, ".")
		if key != "admin.listen" || valueAt(root, path) != nil { // a closed admin port stays closed
			setValueAt(root, path, valueAt(generated, path))
		}
	}
	if mode := []string{"cluster", "managed_by"}; s.Members == 1 && isLoopback(s.Host) && valueAt(root, mode) == nil {
		setValueAt(root, mode, valueAt(generated, mode)) // a standalone node may become a new cluster
	}
	setValueAt(root, []string{"hostname"}, newScalar(m.Hostname))
	if s.Replicas > 0 {
		setValueAt(root, []string{"cluster", "replicas"}, newScalar(strconv.Itoa(s.Replicas)))
	}
	if m.KeyFile != "" {
		setValueAt(root, []string{"encryption", "key_command"}, nil)
		setValueAt(root, []string{"encryption", "key_file"}, newScalar(m.KeyFile))
	}
	visitScalars(root, "", func(path string, value *yaml.Node) {
		host, port, err := net.SplitHostPort(value.Value)
		if err == nil && host != "" && host == s.Host && !isLoopback(host) && bindingKey.MatchString(path) {
			value.SetString(net.JoinHostPort(m.Host, port))
		}
	})
	root.Content[0].HeadComment = generated.Content[0].HeadComment // it names the node
	return config.MarshalYAML(root)
}

// isLoopback reports whether host is localhost or a loopback address.
func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// newScalar returns a YAML scalar.
func newScalar(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }

// valueAt returns the value at a key path, or nil.
func valueAt(n *yaml.Node, path []string) *yaml.Node {
	for _, key := range path {
		n = config.MappingValue(n, key)
	}
	return n
}

// setValueAt replaces the value at a key path, or removes the key if value is nil.
func setValueAt(mapping *yaml.Node, path []string, value *yaml.Node) {
	old := config.MappingValue(mapping, path[0])
	i := slices.Index(mapping.Content, old)
	if old == nil && value == nil {
		return
	}
	switch {
	case old == nil:
		at := min(2, len(mapping.Content)) // early, among the node-specific keys
		mapping.Content = slices.Insert(mapping.Content, at, newScalar(path[0]), &yaml.Node{})
		setValueAt(mapping, path, value)
	case len(path) > 1:
		if old.Kind != yaml.MappingNode {
			*old = yaml.Node{Kind: yaml.MappingNode}
		}
		setValueAt(old, path[1:], value)
	case value == nil:
		mapping.Content = slices.Delete(mapping.Content, i-1, i+1)
	default:
		mapping.Content[i] = value
	}
}
