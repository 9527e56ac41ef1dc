package setup

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/store"
	"quorumta/internal/textfile"
)

const (
	// defaultChallenges is the entry of the section tls with which a node answers ACME challenges by default.
	defaultChallenges = `acme: {http: ":80"}`
	// clientCAFile receives the member's tls.clients if the new node cannot use the same path.
	clientCAFile = "client-cas.pem"
)

// copyTLS returns the entries of the section tls that the node copies from the member, and writes their file to dir.
func (j admittedNode) copyTLS(n Node, dir string) (entries []string, err error) {
	if j.Witness {
		return nil, nil
	}
	clients, err := j.installClientCAs(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot write the file for tls.clients: %w", err)
	}
	if clients != "" {
		entries = append(entries, "clients: "+strconv.Quote(clients))
	}
	p := j.Response.Template
	if p.TLS.AllowServerAuth {
		entries = append(entries, "allow_server_auth: true")
	}
	var ports []string
	if address := n.challengeAddress(p.TLS.ACME.HTTP); address != "" {
		ports = append(ports, "http: "+strconv.Quote(address))
	}
	if address := n.challengeAddress(p.TLS.ACME.TLS); address != "" {
		ports = append(ports, "tls: "+strconv.Quote(address))
	}
	switch {
	case len(ports) > 0:
		entries = append(entries, "acme: {"+strings.Join(ports, ", ")+"}")
	case !isLoopback(n.Host) && strings.Contains("\n"+p.Shared, "\nacme:"):
		entries = append(entries, defaultChallenges)
	}
	return entries, nil
}

// installClientCAs writes the received client CAs into dir, and returns the value for the node's tls.clients, or "" if
// it has received none. A file outside the member's directory, such as the system's bundle, is updated by other means,
// so the node uses its own if it has one.
func (j admittedNode) installClientCAs(dir string) (string, error) {
	name := j.Response.Template.TLS.Clients
	content := j.Response.ClientCAs
	switch {
	case filepath.IsAbs(name) && isPublicCAFile(name):
		return name, nil
	case len(content) == 0:
		return "", nil
	case name == "ca.pem" && string(content) == j.Response.CA:
		return name, nil
	}
	// The name comes from another node, and must not overwrite this node's own files.
	top, _, _ := strings.Cut(name, "/")
	if !filepath.IsLocal(name) || store.IsReservedPath(configFile, name) || top == "ca.key" ||
		top == "admin" || slices.Contains(joinedFiles(j.Response.Name), top) {
		name = clientCAFile
	}
	path := filepath.Join(dir, name)
	return name, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644))
}

// isPublicCAFile reports whether path holds certificates that any user, and so the node's, can read.
func isPublicCAFile(path string) bool {
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm()&0o004 == 0 {
		return false
	}
	_, err = textfile.LoadRoots(path)
	return err == nil
}

// challengeAddress adapts an address at which the member answers ACME challenges for this node. The port stays the same,
// because the CA expects it. The result is "" if the member has none, or if it would belong to the member on this host.
func (n Node) challengeAddress(address string) string {
	host, port, err := net.SplitHostPort(address)
	switch {
	case err != nil:
		return ""
	case !isLoopback(n.Host):
		return n.listenerAddress(address, 0)
	case host == "" || host == n.Host || net.ParseIP(host).IsUnspecified():
		return ""
	}
	return net.JoinHostPort(n.Host, port)
}
