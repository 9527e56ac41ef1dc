package called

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

	"quorumta/internal/config/strict"
	"quorumta/internal/config/value"
	"quorumta/internal/sendmail/submit"
	"quorumta/internal/system/textfile"
	"quorumta/mail"
)

const (
	// configFile is read if it is there; the variable names another one.
	configFile     = "/etc/quorumta/client.yaml"
	configVariable = "QUORUMTA_CLIENT"
	// nodeVariable names the configuration of a node on this host, which says where it listens.
	nodeVariable = "QUORUMTA_CONFIG"
	// socket is where a node on this host takes mail; the others are its admin.queue and
	// admin.socket.
	socket      = "/run/quorumta/sendmail"
	queueSocket = "/run/quorumta/queue"
	adminSocket = "/run/quorumta/admin.sock"
	// dialTime is how long a node may take to answer a connection.
	dialTime = 5 * time.Second
)

// config is what a host says that has no node, or one elsewhere.
type config struct {
	// Nodes are host:port, or paths of Unix sockets.
	Nodes []string `yaml:"nodes"`
	// Domain is what names without one get on their way to other hosts.
	Domain string `yaml:"domain"`
	// Drop is the folder for mail that no node takes now.
	Drop string `yaml:"drop"`
	// Queue and Admin are where the node of this host says what waits, and takes orders.
	Queue string `yaml:"queue"`
	Admin string `yaml:"admin"`
	// TLS is off, try, require or verify, as at routers, and CA the file of who signs.
	TLS string `yaml:"tls"`
	CA  string `yaml:"ca"`
}

// readConfig reads the file, if there is one.
func readConfig() (*config, error) {
	c := &config{}
	path := cmp.Or(os.Getenv(configVariable), configFile)
	err := trusted(path)
	var text []byte
	if err == nil {
		text, err = textfile.Read(path)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && os.Getenv(configVariable) == "":
	case err != nil && onlyComments(path): // as the package has it, after a chown of the whole folder
	case err != nil:
		return nil, err
	default:
		if err := c.decode(path, textfile.Unquoted(text)); err != nil {
			return nil, err
		}
	}
	if own := os.Getenv(nodeVariable); own != "" && len(c.Nodes) == 0 {
		if err := c.readNode(own); err != nil {
			return nil, err
		}
	}
	if len(c.Nodes) == 0 {
		c.Nodes = []string{socket}
	}
	c.Drop = cmp.Or(c.Drop, value.DropFolder)
	c.Queue, c.Admin = cmp.Or(c.Queue, queueSocket), cmp.Or(c.Admin, adminSocket)
	c.Domain = cmp.Or(c.Domain, hostname())
	return c, nil
}

// trusted fails for a file that another account than root or the caller's can change. It says into
// which folder mail is written, with the rights of the caller.
func trusted(path string) error {
	for _, look := range []func(string) (fs.FileInfo, error){os.Lstat, os.Stat} { // a link and what it names
		info, err := look(path)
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

// onlyComments reports whether path is a small file without any setting. Its owner does not matter
// then, since nothing in it is used.
func onlyComments(path string) bool {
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
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			return false
		}
	}
	return true
}

// readNode takes what a node's configuration says of its sockets.
func (c *config) readNode(path string) error {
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
	if err := yaml.Unmarshal(textfile.Unquoted(text), &node); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	in := func(socket string) string {
		if socket == "" || filepath.IsAbs(socket) {
			return socket
		}
		return filepath.Join(filepath.Dir(path), socket)
	}
	c.Admin, c.Queue = cmp.Or(c.Admin, in(node.Admin.Socket)), cmp.Or(c.Queue, in(node.Admin.Queue))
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

func (c *config) decode(path string, text []byte) error {
	d := &strict.Decoder{
		File: path, Where: map[string]strict.Position{},
		Suggest: func(_ string, known []string) string { return "valid keys: " + strings.Join(known, ", ") },
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		m := strict.FindMistake(text, err)
		d.Fault(m.Position, "invalid YAML: "+m.What, m.Hint)
		return d.Faults
	}
	if len(doc.Content) > 0 {
		d.Decode(doc.Content[0], reflect.ValueOf(c).Elem(), "")
	}
	if !slices.Contains([]string{"", "off", "try", "require", "verify"}, c.TLS) {
		d.FaultAt("tls", c.TLS+" is not a valid TLS mode", "use off, try, require or verify")
	}
	if c.Domain != "" && !isDomain(c.Domain) {
		d.FaultAt("domain", c.Domain+" is not a valid domain name", "")
	}
	for _, p := range []*string{&c.Drop, &c.Queue, &c.Admin, &c.CA} {
		if *p != "" && !filepath.IsAbs(*p) {
			*p = filepath.Join(filepath.Dir(path), *p)
		}
	}
	if len(d.Faults) > 0 {
		return d.Faults.Sorted()
	}
	return nil
}

// hostname is what this host calls itself in mail. Debian has it in a file.
func hostname() string {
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

func isDomain(name string) bool {
	a, err := mail.ParseAddress("x@" + name)
	return err == nil && a.Local == "x"
}

// sender offers mail to the nodes: to those of this host first, then to the others in any
// order, so that they share the work.
func (c *config) sender() (*submit.Sender, error) {
	security, err := c.security()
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
		if security != nil {
			n.TLS = security.Clone()
			n.TLS.ServerName = host
		}
		others = append(others, n)
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	s.Nodes = append(s.Nodes, others...)
	return s, nil
}

func dialer(network, address string) func(context.Context) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTime}
	return func(ctx context.Context) (net.Conn, error) { return d.DialContext(ctx, network, address) }
}

// security is how nodes on other hosts are spoken with; nil: in the clear.
func (c *config) security() (*tls.Config, error) {
	if c.TLS == "off" {
		return nil, nil
	}
	t := &tls.Config{InsecureSkipVerify: c.TLS != "verify"}
	if c.CA != "" && c.TLS == "verify" {
		roots, err := textfile.Roots(c.CA)
		if err != nil {
			return nil, err
		}
		t.RootCAs = roots
	}
	return t, nil
}
