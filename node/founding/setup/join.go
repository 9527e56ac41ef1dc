package setup

import (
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

	"quorumta/internal/admin/token"
	"quorumta/node/keys/authority"
	"quorumta/node/keys/enroll"
)

// Newcomer is a node that a running cluster is asked to admit.
type Newcomer struct {
	// Cluster is host:port of a member, Token what its operator drew.
	Cluster string
	Token   token.Token
	// Dir gets the folder of the node.
	Dir string
	// Name is "" where the cluster is to choose one, Host is "" for the address
	// by which this machine reaches the cluster.
	Name, Host string
	Port       int
	// Zone is where it is, "" where that is not said.
	Zone string
	// Witness: it votes and has no mail.
	Witness bool
	// Home is where the node's data and sockets are on a machine with the package; the zero
	// Home has them beside the configuration.
	Home Home
	// Version and Level are the program's.
	Version string
	Level   int
	Now     time.Time
}

// Join has the cluster admit the newcomer and writes its folder.
func (n Newcomer) Join(ctx context.Context) (*Admission, error) {
	if n.Name != "" {
		if err := Vacant(filepath.Join(n.Dir, n.Name)); err != nil {
			return nil, err
		}
	}
	if err := writable(n.Dir); err != nil {
		return nil, fmt.Errorf("cannot write the node's directory (the token is still valid): %w", err)
	}
	key, err := authority.NewKey()
	if err != nil {
		return nil, err
	}
	a := enroll.Applicant{
		Member: enroll.Member{
			Name: n.Name, Incarnation: NewIncarnation(), Address: net.JoinHostPort(n.Host, strconv.Itoa(n.Port)),
			Version: n.Version, Level: n.Level, Zone: n.Zone, Witness: n.Witness,
		},
		Key: key, CA: n.Token.CA, Secret: n.Token.Secret[:],
	}
	answer, err := a.Apply(ctx, n.Cluster)
	if err != nil {
		return nil, err
	}
	path, err := joined{
		Home: n.Home, Dir: n.Dir, Address: a.Member.Address, Zone: n.Zone, Witness: n.Witness, Incarnation: a.Member.Incarnation, Key: key, Answer: answer, Now: n.Now,
	}.write()
	if err != nil {
		return nil, fmt.Errorf("the cluster has admitted %s, but writing its directory failed; create a new token and try again: %w", answer.Name, err)
	}
	return &Admission{
		Node: answer.Name, Incarnation: a.Member.Incarnation, Cluster: answer.Cluster, Config: path, Members: answer.Members,
	}, nil
}

// Admission is what became of a request to join.
type Admission struct {
	Node        string `json:"node"`
	Incarnation string `json:"incarnation"`
	Cluster     string `json:"cluster"`
	// Config is the path of the node's configuration.
	Config  string            `json:"config"`
	Members map[string]string `json:"members"`
}

// joined is a node that a running cluster has admitted.
type joined struct {
	Home Home
	// Dir gets the folder of the node.
	Dir string
	// Address is host:port between nodes.
	Address     string
	Zone        string
	Witness     bool
	Incarnation string
	Key         crypto.Signer
	Answer      *enroll.Answer
	Now         time.Time
}

// write writes the node's folder and returns the path of its configuration. Where a folder has the
// name that the cluster has chosen, the node's gets a number behind it.
func (j joined) write() (config string, err error) {
	dir := filepath.Join(j.Dir, j.Answer.Name)
	for i := 2; Vacant(dir) != nil; i++ {
		dir = filepath.Join(j.Dir, fmt.Sprintf("%s-%d", j.Answer.Name, i))
	}
	if j.Witness && !j.Answer.Witness {
		return "", fmt.Errorf("the member runs a version without witness support and has admitted a full node: run quorumta cluster remove %s, and finish the upgrade before you try again", j.Answer.Name)
	}
	n, err := j.node()
	if err != nil {
		return "", err
	}
	// Nobody else looks in before the configuration, which may hold secrets, has its mode.
	if err := errors.Join(os.MkdirAll(j.Dir, 0o755), os.Mkdir(dir, 0o700)); err != nil {
		return "", fmt.Errorf("create the node's directory: %w", err)
	}
	for name, text := range map[string]string{"ca.pem": j.Answer.CA, n.Name + ".pem": j.Answer.Certificate} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return "", fmt.Errorf("write %s: %w", name, err)
		}
	}
	if err := authority.WriteKey(filepath.Join(dir, n.Name+".key"), j.Key); err != nil {
		return "", err
	}
	hostname := n.Name + "." + j.Answer.Pattern.Domain
	if err := writeMailCertificate(dir, hostname, n.Host, j.Now); err != nil {
		return "", err
	}
	config = filepath.Join(dir, configFile)
	if err := j.writeConfig(n, hostname, config); err != nil {
		return "", err
	}
	if err := errors.Join(restrict(config, fs.FileMode(j.Answer.Pattern.Mode)), os.Chmod(dir, 0o755)); err != nil {
		return "", fmt.Errorf("set the permissions of the configuration file: %w", err)
	}
	first := FirstStart{
		Cluster: j.Answer.Cluster, Node: n.Name, Joining: true, Members: j.Answer.Members,
		Incarnations: map[string]string{n.Name: j.Incarnation},
	}
	return config, first.Write(dir)
}

// writable makes a folder where it is missing, and fails where nothing can be written into it.
func writable(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	made, err := os.MkdirTemp(dir, ".joining")
	if err != nil {
		return err
	}
	return os.Remove(made)
}

// restrict takes the right to read a file from those who have none in the mode.
func restrict(path string, mode fs.FileMode) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return os.Chmod(path, info.Mode().Perm()&(mode|0o600))
}

// Vacant fails with ErrExists where a node's folder exists.
func Vacant(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return fmt.Errorf("%s %w", dir, ErrExists)
	}
	return nil
}

// node has the ports of a node with the address: as OnOneHost on loopback, as
// OnHosts elsewhere.
func (j joined) node() (Node, error) {
	host, text, err := net.SplitHostPort(j.Address)
	if err != nil {
		return Node{}, fmt.Errorf("the node's address: %w", err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return Node{}, fmt.Errorf("the node's port: %w", err)
	}
	n := Node{Name: j.Answer.Name, Host: host, Cluster: port, SMTP: 25, Admin: port + 80, Metrics: 9125}
	if loopback(host) {
		n.SMTP, n.Admin, n.Metrics = port+100, port+200, port+300
	}
	return n, nil
}

func (j joined) writeConfig(n Node, hostname, path string) error {
	p := j.Answer.Pattern
	page := head{
		Name: n.Name, Hostname: hostname, Listen: j.Address, Zone: j.Zone, Acknowledge: p.Acknowledge, Heartbeat: p.Heartbeat, LogKeep: p.LogKeep,
		Admin: net.JoinHostPort(n.Host, strconv.Itoa(n.Admin)), Metrics: n.Metrics, role: role{Guest: true, Witness: j.Witness},
	}
	page.ACME = !j.Witness && !loopback(n.Host) && strings.Contains("\n"+p.Shared, "\nacme:")
	j.Home.furnish(&page)
	for _, name := range slices.Sorted(maps.Keys(j.Answer.Members)) {
		page.Members = append(page.Members, member{name, j.Answer.Members[name]})
	}
	var listeners []enroll.Listener
	if j.Witness {
		p.Listeners = nil
	}
	for i, l := range p.Listeners {
		l.Address = n.listen(l.Address, i)
		listeners = append(listeners, l)
	}
	return render(path, "joined.yaml.tmpl", map[string]any{"Head": page, "Listeners": listeners, "Shared": p.Shared})
}

// listen is where the node has the i-th listener that another node has at the
// address.
func (n Node) listen(address string, i int) string {
	host, port, err := net.SplitHostPort(address)
	switch {
	case strings.HasPrefix(address, "/") && loopback(n.Host): // where others have theirs
		return address + "." + n.Name
	case strings.HasPrefix(address, "/"):
		return address
	case loopback(n.Host):
		return net.JoinHostPort(n.Host, strconv.Itoa(n.SMTP+i*1000))
	case err != nil || host == "" || host == "systemd" || host == "0.0.0.0" || host == "::":
		return address
	}
	return net.JoinHostPort(n.Host, port)
}
