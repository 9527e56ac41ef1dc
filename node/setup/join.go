package setup

import (
	"cmp"
	"context"
	"crypto"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/node/pki"
)

// JoinOptions describes a node that wants to join a running cluster.
type JoinOptions struct {
	// Cluster is the host:port of a member, and Token the join token.
	Cluster string
	Token   api.JoinToken
	// Dir is the parent of the node's directory.
	Dir string
	// If Name is "", the cluster chooses one. If Host is "", the local address that reaches the cluster is
	// used.
	Name, Host string
	Port       int
	// Hostname is the machine's name, to which the cluster's domain is appended unless it has one. If it is "",
	// the node's name is used.
	Hostname string
	// Zone is optional.
	Zone string
	// Witness makes the node a witness, which votes but holds no queue.
	Witness bool
	// WantsCAKey requests the CA key, with which the node can admit others. A witness never gets it.
	WantsCAKey bool
	// InstallDirs holds the directories of a packaged installation. If it is zero, data and sockets go next to the
	// configuration.
	InstallDirs InstallDirs
	// Version and FormatVersion are the binary's version and format version.
	Version       string
	FormatVersion int
	Now           time.Time
	// RequireFiles makes Join fail without using the token if this machine lacks files that the configuration
	// needs. Relative paths start at FilesDir or, if that is "", at the node's directory.
	RequireFiles bool
	FilesDir     string
	// Certificate is the SMTP certificate. If it is nil, one is generated.
	Certificate *MailCertificate
	// Members, if not nil, can cancel the join before the token is used, as joinClient.CheckMembers does.
	Members interface {
		CheckMembers(ctx context.Context, members map[string]string) error
	}
}

// Join asks the cluster to admit the node, and writes the node's directory.
func (n JoinOptions) Join(ctx context.Context) (*Admission, error) {
	if n.Name != "" {
		if err := requireNoNode(filepath.Join(n.Dir, n.Name), n.Name); err != nil {
			return nil, err
		}
	}
	if err := ensureWritableDir(n.Dir); err != nil {
		return nil, fmt.Errorf("cannot write the node's directory (the token is still valid): %w", err)
	}
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	a := joinClient{
		Member: JoiningMember{
			Name: n.Name, Incarnation: NewIncarnation(), Address: net.JoinHostPort(n.Host, strconv.Itoa(n.Port)),
			Version: n.Version, FormatVersion: n.FormatVersion, Zone: n.Zone, Witness: n.Witness,
		},
		Key: key, CA: n.Token.CA, Secret: n.Token.Secret[:], WantsCAKey: n.WantsCAKey,
	}
	if n.RequireFiles {
		a.CheckFiles = n.checkFiles
	}
	if n.Members != nil {
		a.CheckMembers = n.Members.CheckMembers
	}
	resp, err := a.Join(ctx, n.Cluster)
	if err != nil {
		return nil, err
	}
	path, err := admittedNode{
		InstallDirs: n.InstallDirs, Dir: n.Dir, Hostname: n.Hostname, Address: a.Member.Address, Zone: n.Zone,
		Witness: n.Witness, Incarnation: a.Member.Incarnation, Key: key, Response: resp, Now: n.Now,
		Certificate: n.Certificate,
	}.write()
	if err != nil {
		return nil, fmt.Errorf("the cluster has admitted %s, but writing its directory failed; create a new token and try again: %w", resp.Name, err)
	}
	if f := inspectIfIncomplete(path); f != nil {
		_ = FetchPushedFiles(ctx, f) // lets check pass before the first start, which fetches whatever is still missing
	}
	return &Admission{
		Node: resp.Name, Incarnation: a.Member.Incarnation, Cluster: resp.Cluster, Config: path, Members: resp.Members, SingleCopy: resp.SingleCopy,
		FloatingAddresses: resp.FloatingAddresses, NeedsMemberList: resp.Template.ManagedBy == managedByFiles,
	}, nil
}

// Admission is the result of a successful join.
type Admission struct {
	Node        string `json:"node"`
	Incarnation string `json:"incarnation"`
	Cluster     string `json:"cluster"`
	// Config is the path of the node's configuration.
	Config  string            `json:"config"`
	Members map[string]string `json:"members"`
	// SingleCopy means that even with this node, the cluster stores some mail on only one node.
	SingleCopy bool `json:"single_copy,omitempty"`
	// FloatingAddresses maps the cluster's floating addresses to their VRRP router IDs. A witness gets none.
	FloatingAddresses map[string]int `json:"floating_addresses,omitempty"`
	// NeedsMemberList means that the administrator has to put Members in cluster.members, because the nodes never write their files.
	NeedsMemberList bool `json:"needs_member_list,omitempty"`
}

// With these values of cluster.managed_by, a node never writes its configuration, or runs only stored versions.
const (
	managedByFiles = "files"
	managedByPush  = "push"
)

// admittedNode is a node that a running cluster has admitted.
type admittedNode struct {
	InstallDirs InstallDirs
	// Dir is the parent of the node's directory.
	Dir string
	// Address is the host:port of the cluster port.
	Address     string
	Hostname    string
	Zone        string
	Witness     bool
	Incarnation string
	Key         crypto.Signer
	Certificate *MailCertificate
	Response    *joinResponse
	Now         time.Time
}

// write creates the node's directory and returns the path of its configuration.
func (j admittedNode) write() (config string, err error) {
	dir := joinDir(j.Dir, j.Response.Name)
	mode := fs.FileMode(0o755)
	if info, err := os.Stat(dir); err == nil { // it holds the files that the configuration needs
		mode = info.Mode().Perm()
	}
	if j.Witness && !j.Response.Witness {
		return "", fmt.Errorf("this node was added as a full node because the other member is too old to support witnesses; run quorumta cluster remove %s, finish upgrading the cluster, then try again", j.Response.Name)
	}
	n, err := j.planNode()
	if err != nil {
		return "", err
	}
	// Keep the directory private until the configuration, which may hold secrets, has its final mode.
	if err := errors.Join(os.MkdirAll(j.Dir, 0o755), os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o700)); err != nil {
		return "", fmt.Errorf("cannot create the node's directory: %w", err)
	}
	for name, text := range map[string]string{"ca.pem": j.Response.CA, n.Name + ".pem": j.Response.Certificate} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return "", fmt.Errorf("cannot write %s: %w", name, err)
		}
	}
	if err := pki.WriteKey(filepath.Join(dir, n.Name+".key"), j.Key); err != nil {
		return "", err
	}
	if j.Response.CAKey != "" {
		if err := fileutil.ReplaceAtomically(filepath.Join(dir, "ca.key"), []byte(j.Response.CAKey)); err != nil {
			return "", fmt.Errorf("cannot write ca.key: %w", err)
		}
	}
	hostname := cmp.Or(j.Hostname, n.Name)
	if domain := j.Response.Template.Domain; domain != "" && !strings.Contains(hostname, ".") {
		hostname += "." + domain
	}
	floating := slices.Sorted(maps.Keys(j.Response.FloatingAddresses))
	if err := j.Certificate.write(dir, append([]string{hostname, n.Host}, floating...), j.Now); err != nil {
		return "", err
	}
	config = filepath.Join(dir, configFile)
	if err := j.writeConfig(n, hostname, config); err != nil {
		return "", err
	}
	if err := errors.Join(restrictMode(config, fs.FileMode(j.Response.Template.Mode)), os.Chmod(dir, mode)); err != nil {
		return "", fmt.Errorf("cannot set the permissions of the configuration file: %w", err)
	}
	first := FirstStart{
		Cluster: j.Response.Cluster, Node: n.Name, Joining: true, Members: j.Response.Members,
		Incarnations: map[string]string{n.Name: j.Incarnation},
	}
	return config, first.Write(dir)
}

// ensureWritableDir creates dir if necessary and checks that it is writable.
func ensureWritableDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	tempDir, err := os.MkdirTemp(dir, ".joining")
	if err != nil {
		return err
	}
	return os.Remove(tempDir)
}

// restrictMode clears the group and other permission bits of a file that are not in mode.
func restrictMode(path string, mode fs.FileMode) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return os.Chmod(path, info.Mode().Perm()&(mode|0o600))
}

// RequireAbsent returns ErrExists if dir exists.
func RequireAbsent(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return fmt.Errorf("%s %w", dir, ErrExists)
	}
	return nil
}

// planNode derives the node's ports from its address: as PlanNodesOnOneHost does on loopback, and as PlanNodesOnHosts does
// elsewhere.
func (j admittedNode) planNode() (Node, error) {
	host, text, err := net.SplitHostPort(j.Address)
	if err != nil {
		return Node{}, fmt.Errorf("invalid node address: %w", err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return Node{}, fmt.Errorf("invalid node port: %w", err)
	}
	n := Node{Name: j.Response.Name, Host: host, Cluster: port, SMTP: 25, Admin: port + 80, Metrics: 9125}
	if isLoopback(host) {
		n.SMTP = port + 100
		n.Admin = port + 200
		n.Metrics = port + 300
	}
	return n, nil
}

// writeConfig renders the node's configuration from the pattern that the cluster sent.
func (j admittedNode) writeConfig(n Node, hostname, path string) error {
	p := j.Response.Template
	settings := nodeSettings{
		Name: n.Name, Hostname: hostname, Listen: net.JoinHostPort(n.bindHost(), strconv.Itoa(n.Cluster)), Zone: j.Zone,
		Acknowledge: p.Acknowledge, ManagedBy: p.ManagedBy, Heartbeat: p.Heartbeat, LogKeep: p.LogKeep,
		Admin: net.JoinHostPort(n.bindHost(), strconv.Itoa(n.Admin)), Metrics: n.Metrics, Guest: j.Response.CAKey == "", Witness: j.Witness,
	}
	var err error
	settings.TLS, err = j.copyTLS(n, filepath.Dir(path))
	if err != nil {
		return err
	}
	j.InstallDirs.setPaths(&settings)
	moveDataOutOfEtc(&settings, j.Dir)
	for _, name := range slices.Sorted(maps.Keys(j.Response.Members)) {
		settings.Members = append(settings.Members, templateMember{name, j.Response.Members[name]})
	}
	var listeners []ListenerTemplate
	if j.Witness {
		p.Listeners = nil
		p.Services = nil
	}
	for i, l := range p.Listeners {
		l.Address = n.listenerAddress(l.Address, i)
		listeners = append(listeners, l)
	}
	shared, err := config.DecodeLeniently(nil, []byte(p.Shared), path, n.Name)
	if err != nil {
		return err
	}
	services := slices.DeleteFunc(slices.Clone(p.Services), func(s ServiceTemplate) bool { return shared.SharesSection(s.Key) })
	for i := range services {
		s := &services[i]
		if s.Listen != "" {
			s.Listen = n.listenerAddress(s.Listen, len(listeners)+i)
		}
	}
	return render(path, "joined.yaml.tmpl", map[string]any{
		"Head": settings, "Listeners": listeners, "SharesListeners": shared.SharesSection("listeners"),
		"Services": services, "Encryption": p.Encryption, "Shared": p.Shared,
	})
}

// listenerAddress adapts the address of another member's listener i for this node.
func (n Node) listenerAddress(address string, i int) string {
	host, port, err := net.SplitHostPort(address)
	switch {
	case strings.HasPrefix(address, "/") && isLoopback(n.Host): // other nodes on this host use the same path
		return address + "." + n.Name
	case strings.HasPrefix(address, "/"):
		return address
	case isLoopback(n.Host):
		// The nodes share a host, so each listener gets its own port, in steps of 1000.
		return net.JoinHostPort(n.Host, strconv.Itoa(n.SMTP+i*1000))
	case err != nil || host == "" || isLoopback(host) || host == "systemd" || host == "0.0.0.0" || host == "::":
		return address
	}
	return net.JoinHostPort(n.bindHost(), port)
}
