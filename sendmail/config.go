package sendmail

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"

	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/sendmail/submit"
)

const (
	// configFile is read if it exists. The environment variable configEnvVar overrides its path.
	configFile   = "/etc/quorumta/client.yaml"
	configEnvVar = "QUORUMTA_CLIENT"
	// nodeConfigEnvVar names the configuration file of a local node, from which the socket paths are taken.
	nodeConfigEnvVar = "QUORUMTA_CONFIG"
	// The default sockets of a local node: mail submission, admin.queue and admin.socket.
	submitSocket = "/run/quorumta/sendmail"
	queueSocket  = "/run/quorumta/queue"
	adminSocket  = "/run/quorumta/admin.sock"
	// dialTimeout limits the time to connect to a node.
	dialTimeout = 5 * time.Second
)

// clientConfig is the content of client.yaml. It is needed if the nodes are on other hosts or use non-default paths.
type clientConfig struct {
	// Nodes lists host:port addresses or Unix socket paths.
	Nodes []string `yaml:"nodes"`
	// Domain is appended to unqualified addresses in mail sent to nodes on other hosts.
	Domain string `yaml:"domain"`
	// DropDir is the spool directory for mail that no node accepts at the moment.
	DropDir string `yaml:"drop"`
	// QueueSocket and AdminSocket are the local node's sockets for listing the queue and for administrative actions.
	QueueSocket string `yaml:"queue"`
	AdminSocket string `yaml:"admin"`
	// TLS is off, try, require or verify, as for routers. CA is the file of trusted CA certificates.
	TLS string `yaml:"tls"`
	CA  string `yaml:"ca"`
}

// readConfig reads the client's configuration file, if there is one, and fills in the defaults.
func readConfig() (*clientConfig, error) {
	c := &clientConfig{}
	path := cmp.Or(os.Getenv(configEnvVar), configFile)
	err := checkOwnership(path)
	var text []byte
	if err == nil {
		text, err = textfile.Read(path)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && os.Getenv(configEnvVar) == "": // the default file is optional
	case err != nil && hasOnlyComments(path): // the packaged file, after a chown of the whole directory
	case err != nil:
		return nil, err
	default:
		if err := c.decode(path, textfile.NormalizeUnquotedSpaces(text)); err != nil {
			return nil, err
		}
	}
	if nodeConfigPath := os.Getenv(nodeConfigEnvVar); nodeConfigPath != "" && len(c.Nodes) == 0 {
		if err := c.readNodeSockets(nodeConfigPath); err != nil {
			return nil, err
		}
	}
	if len(c.Nodes) == 0 {
		c.Nodes = []string{submitSocket}
	}
	if c.TLS == "" && c.CA != "" {
		c.TLS = "verify"
	}
	c.DropDir = cmp.Or(c.DropDir, value.DropDir)
	c.QueueSocket = cmp.Or(c.QueueSocket, queueSocket)
	c.AdminSocket = cmp.Or(c.AdminSocket, adminSocket)
	c.Domain = cmp.Or(c.Domain, mailHostname())
	return c, nil
}

// expectsLocalNode reports whether this host is set up to run a node. On other hosts, the drop directory is the
// whole queue.
func (c *clientConfig) expectsLocalNode() bool {
	dir := filepath.Dir(cmp.Or(os.Getenv(configEnvVar), configFile))
	_, err := os.Stat(cmp.Or(os.Getenv(nodeConfigEnvVar), filepath.Join(dir, "quorumta.yaml")))
	isSocket := func(node string) bool { return strings.Contains(node, "/") }
	return err == nil || c.QueueSocket != queueSocket || slices.ContainsFunc(c.Nodes, isSocket)
}

// checkOwnership returns an error if the file is world-writable or is owned by anyone but root or the current
// user. The file names the spool directory, which is written with the current user's permissions.
func checkOwnership(path string) error {
	for _, stat := range []func(string) (fs.FileInfo, error){os.Lstat, os.Stat} { // check both a symlink and its target
		info, err := stat(path)
		if err != nil {
			return err
		}
		owner := info.Sys().(*syscall.Stat_t)
		if owner.Uid != 0 && int(owner.Uid) != os.Geteuid() {
			return fmt.Errorf("refusing to use %s: it is owned by user ID %d, who could use it to write files as you; run chown root %s", path, owner.Uid, path)
		}
		if info.Mode().IsRegular() && info.Mode().Perm()&0o002 != 0 {
			return fmt.Errorf("refusing to use %s: it is world-writable, so any user could use it to write files as you; run chmod o-w %s", path, path)
		}
	}
	return nil
}

// hasOnlyComments reports whether path is a small file without any setting. Its owner does not matter then,
// since nothing in it is used.
func hasOnlyComments(path string) bool {
	const limit = 64 << 10
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return false
	}
	text, err := io.ReadAll(io.LimitReader(f, limit))
	if err != nil || len(text) == limit {
		return false
	}
	for line := range strings.Lines(string(textfile.Decode(text))) {
		line = strings.TrimSpace(line)
		if line != "" && line[0] != '#' {
			return false
		}
	}
	return true
}

// readNodeSockets takes the submission, queue and admin socket paths from a node's configuration file.
func (c *clientConfig) readNodeSockets(path string) error {
	text, err := textfile.Read(path)
	if err != nil {
		return err
	}
	var node struct {
		Listeners []struct {
			Address    string     `yaml:"address"`
			Submission *yaml.Node `yaml:"submission"`
		} `yaml:"listeners"`
		Admin struct {
			Socket string `yaml:"socket"`
			Queue  string `yaml:"queue"`
		} `yaml:"admin"`
	}
	if err := yaml.Unmarshal(textfile.NormalizeUnquotedSpaces(text), &node); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	in := func(socket string) string {
		if socket == "" || filepath.IsAbs(socket) {
			return socket
		}
		return filepath.Join(filepath.Dir(path), socket)
	}
	c.AdminSocket = cmp.Or(c.AdminSocket, in(node.Admin.Socket))
	c.QueueSocket = cmp.Or(c.QueueSocket, in(node.Admin.Queue))
	for _, l := range node.Listeners {
		if l.Submission != nil && strings.Contains(l.Address, "/") {
			c.Nodes = append(c.Nodes, in(l.Address))
		}
	}
	if len(c.Nodes) == 0 {
		return fmt.Errorf("%s: no listener is configured for the sendmail command; add {name: local, address: /run/quorumta/sendmail, submission: {}} under listeners", path)
	}
	return nil
}

// decode parses and validates the YAML text of client.yaml into c. Relative paths are resolved against the
// directory of path.
func (c *clientConfig) decode(path string, text []byte) error {
	d := &strict.Decoder{
		File: path, Positions: map[string]strict.Position{},
		Suggest: func(_ string, known []string) string { return "valid keys: " + strings.Join(known, ", ") },
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		m := strict.FindSyntaxError(text, err)
		d.AddError(m.Position, "invalid YAML: "+m.Message, m.Hint)
		return d.Errors
	}
	if len(doc.Content) > 0 {
		d.Decode(doc.Content[0], reflect.ValueOf(c).Elem(), "")
	}
	if !slices.Contains([]string{"", "off", "try", "require", "verify"}, c.TLS) {
		d.AddErrorAt("tls", c.TLS+" is not a valid TLS mode", "use off, try, require or verify")
	}
	if c.Domain != "" && !isDomain(c.Domain) {
		d.AddErrorAt("domain", c.Domain+" is not a valid domain name", "")
	}
	for _, p := range []*string{&c.DropDir, &c.QueueSocket, &c.AdminSocket, &c.CA} {
		if *p != "" && !filepath.IsAbs(*p) {
			*p = filepath.Join(filepath.Dir(path), *p)
		}
	}
	if len(d.Errors) > 0 {
		return d.Errors.Sorted()
	}
	return nil
}

// mailHostname returns this host's mail name: Debian's /etc/mailname, else the host name, else "localhost".
func mailHostname() string {
	if text, err := textfile.Read("/etc/mailname"); err == nil {
		if name := strings.TrimSpace(string(text)); isDomain(name) {
			return name
		}
	}
	if name, err := os.Hostname(); err == nil && isDomain(name) {
		return name
	}
	return "localhost"
}

// isDomain reports whether name is valid as the domain of an email address.
func isDomain(name string) bool {
	a, err := mail.ParseAddress("x@" + name)
	return err == nil && a.Local == "x"
}

// newSender returns a sender that tries local sockets first, then the remote nodes in random order to spread
// the load.
func (c *clientConfig) newSender() (*submit.Sender, error) {
	tlsConfig, err := c.tlsConfig()
	if err != nil {
		return nil, err
	}
	s := &submit.Sender{Host: c.Domain}
	var others []submit.Node
	for _, name := range c.Nodes {
		if strings.HasPrefix(name, "/") {
			s.Nodes = append(s.Nodes, submit.Node{Name: name, Dial: dialer("unix", name)})
			continue
		}
		host, _, err := net.SplitHostPort(name)
		if err != nil {
			host = strings.Trim(name, "[]")
			name = net.JoinHostPort(host, "25")
		}
		n := submit.Node{Name: name, Dial: dialer("tcp", name), Domain: c.Domain, RequireTLS: c.TLS == "require" || c.TLS == "verify"}
		if tlsConfig != nil {
			n.TLS = tlsConfig.Clone()
			n.TLS.ServerName = host
		}
		others = append(others, n)
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	s.Nodes = append(s.Nodes, others...)
	return s, nil
}

// dialer returns a function that connects to address within dialTimeout.
func dialer(network, address string) func(context.Context) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout}
	return func(ctx context.Context) (net.Conn, error) { return d.DialContext(ctx, network, address) }
}

// tlsConfig returns the TLS configuration for remote nodes, or nil if TLS is off.
func (c *clientConfig) tlsConfig() (*tls.Config, error) {
	if c.TLS == "off" {
		return nil, nil
	}
	t := &tls.Config{InsecureSkipVerify: c.TLS != "verify"}
	if c.CA != "" && c.TLS == "verify" {
		roots, err := textfile.LoadRoots(c.CA)
		if err != nil {
			return nil, err
		}
		t.RootCAs = roots
	}
	return t, nil
}
