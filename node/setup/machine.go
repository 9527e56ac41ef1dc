package setup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"quorumta/cluster/control"
	"quorumta/node/pki"
)

// Machine plans the node of a packaged installation, whose user and directories exist. The node accepts mail
// from local programs and is a single-node cluster until others join.
type Machine struct {
	// Plan has one node, whose directory is Dir itself.
	Plan
	// Hostname is the fully qualified host name.
	Hostname string
	InstallDirs
	// User runs the node.
	User string
}

// InstallDirs holds the directories that the package creates: State for data and mailboxes, and Run for sockets.
type InstallDirs struct{ State, Run string }

// setPaths sets the data and socket paths in page, unless h is zero.
func (h InstallDirs) setPaths(settings *nodeSettings) {
	if h.State != "" {
		settings.Data = filepath.Join(h.State, "data")
		settings.Socket = filepath.Join(h.Run, "admin.sock")
		settings.Queue = filepath.Join(h.Run, "queue")
	}
}

// The directories of a packaged installation.
const (
	StateDir = "/var/lib/quorumta"
	RunDir   = "/run/quorumta"
)

// moveDataOutOfEtc gives a node whose directory is below /etc a data directory under StateDir, unless it has
// one. /etc is for configuration, and tools such as etckeeper would copy the queue.
func moveDataOutOfEtc(settings *nodeSettings, dir string) {
	if abs, err := filepath.Abs(dir); err == nil && settings.Data == "" && strings.HasPrefix(abs+"/", "/etc/") {
		settings.Data = filepath.Join(StateDir, settings.Name)
	}
}

// PlanMachineNode plans a single node with the ports that PlanNodesOnHosts uses.
func PlanMachineNode(host string, port int) []Node {
	return PlanNodesOnHosts(map[string]string{"n1": host}, []string{"n1"}, port)
}

// Hostnames returns the machine's host name.
func (m Machine) Hostnames() []string { return []string{m.Hostname} }

// SharedAliasesFile holds the aliases of local accounts that all nodes share. The system's alias file stays in use
// after it, because packages and scripts expect their entries to take effect without a further command.
const SharedAliasesFile = "shared-aliases"

// writeSharedAliases creates SharedAliasesFile unless it exists.
func (m Machine) writeSharedAliases() error {
	const header = "# Aliases of local accounts on all nodes, such as \"root: ops@corp.example\". They override /etc/aliases.\n" +
		"# The router \"aliases\" reads this file only for addresses at a node's host name, such as root@mx1.corp.example.\n" +
		"# An entry for any other domain, such as sales@corp.example, has no effect; that needs its own redirect router.\n" +
		"# After an edit, run quorumta apply.\n"
	path := filepath.Join(m.Dir, SharedAliasesFile)
	if RequireAbsent(path) != nil {
		return nil
	}
	return os.WriteFile(path, []byte(header), 0o644)
}

// Write writes the node's configuration, the files that it refers to and an administrator certificate. The
// configuration is written last, so its presence implies the rest.
func (m Machine) Write() (config string, err error) {
	config = filepath.Join(m.Dir, configFile)
	for _, name := range []string{configFile, "ca.key", "admin"} {
		if err := RequireAbsent(filepath.Join(m.Dir, name)); err != nil {
			return "", err
		}
	}
	if err := os.MkdirAll(m.Dir, 0o755); err != nil {
		return "", fmt.Errorf("cannot create the node's directory: %w", err)
	}
	ca, err := pki.NewAuthority(m.Now)
	if err != nil {
		return "", err
	}
	n := m.Nodes[0]
	first := FirstStart{Cluster: randomHex(16), Node: n.Name, Incarnations: map[string]string{n.Name: NewIncarnation()}}
	err = errors.Join(
		ca.Save(m.Dir),
		ca.Issue(m.Dir, control.Certificate{Name: n.Name, Incarnation: first.Incarnations[n.Name]}, []string{n.Name, n.Host, m.Hostname}, m.Now),
		m.Certificate.write(m.Dir, []string{m.Hostname, n.Host}, m.Now),
		first.Write(m.Dir),
		m.writeSecretFiles(m.Dir),
		m.writeAdmin(ca),
	)
	if err != nil {
		return "", err
	}
	if !isLoopback(n.Host) { // other machines can join
		if err := m.writeSharedAliases(); err != nil {
			return "", err
		}
		m.Aliases = strings.TrimSuffix(SharedAliasesFile+", "+m.Aliases, ", ")
	}
	settings := m.nodeSettings(n)
	settings.Hostname = m.Hostname
	settings.User = m.User
	m.setPaths(&settings)
	return config, render(config, "machine.yaml.tmpl", map[string]any{
		"Head": settings, "Machine": m, "Open": len(m.Trust) > 0 || !isLoopback(n.Host),
		"Plan": m.Plan, "Submission": fmt.Sprint(":", submissionPort), "Lookups": m.lookups(true),
		"Trusted": withLoopback(m.Trust), "Repairs": true, "Channels": m.alertChannels(),
	})
}
