package throughput

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"text/template"

	"quorumta/bench/harness"
)

//go:embed config
var peerTemplates embed.FS

// peerNames lists the supported MTAs, in table order.
var peerNames = []string{"postfix", "chasquid"}

// PeerNames returns the names of the supported MTAs.
func PeerNames() []string { return append([]string(nil), peerNames...) }

// peerSettings is the data for the configuration templates.
type peerSettings struct {
	Dir              string
	Host, Port       string
	HopHost, HopPort string
	// Site enables rules, TLS and authentication. If it is nil, all mail from loopback is accepted.
	Site *SubmissionSetup
	// Checks, if not nil, also enables the checks of the full-policy setup.
	Checks *CheckedSetup
}

// newPeerSettings picks a free SMTP address and returns the settings for an MTA at p.
func newPeerSettings(p harness.SubjectEnv) (s peerSettings, address string, err error) {
	address, err = harness.FreeAddress()
	if err != nil {
		return s, "", err
	}
	s.Dir = p.Dir
	s.Host, s.Port, err = net.SplitHostPort(address)
	if err == nil {
		s.HopHost, s.HopPort, err = net.SplitHostPort(p.Hop)
	}
	return s, address, err
}

// write renders the template from into the file to, relative to s.Dir.
func (s peerSettings) write(from, to string) error {
	t, err := template.ParseFS(peerTemplates, "config/"+from)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := t.Execute(&b, s); err != nil {
		return err
	}
	path := filepath.Join(s.Dir, to)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, b.Bytes(), 0o644)
}

// InstallDir returns the directory in which other MTAs are installed: dir, or by default one in the user's
// cache.
func InstallDir(dir string) (string, error) {
	if dir != "" {
		return dir, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("cannot determine where to install the other servers; specify --rooms DIR: %w", err)
	}
	return filepath.Join(cache, "quorumta-bench"), nil
}

// InstallPeer installs the named MTA in a sandbox under dir, which later runs reuse, and returns it as a subject
// kind.
//
// The MTA accepts all mail from loopback, stores it durably if it can, and forwards it to one next hop. It comes from
// its Debian package, and the sandbox is a file system overlay that only its processes see. Conflicting packages can
// thus be measured in one run, and the machine is left unchanged.
func InstallPeer(ctx context.Context, dir, name string) (harness.SubjectKind, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return harness.SubjectKind{}, err
	}
	switch name {
	case "postfix":
		return installDebian(ctx, dir, name, newPostfix)
	case "chasquid":
		return installDebian(ctx, dir, name, newChasquid)
	}
	return harness.SubjectKind{}, fmt.Errorf("unknown peer %q; choose from %v", name, peerNames)
}

// installDebian installs an MTA from the Debian package of the same name. setUp configures each instance.
func installDebian(ctx context.Context, dir, name string, setUp func(*sandbox, harness.SubjectEnv) (harness.Subject, error)) (harness.SubjectKind, error) {
	r, err := openSandbox(ctx, filepath.Join(dir, name), name)
	if err != nil {
		return harness.SubjectKind{}, err
	}
	return harness.SubjectKind{Name: name, New: func(p harness.SubjectEnv) (harness.Subject, error) { return setUp(r, p) }}, nil
}

// daemon returns a subject that runs one foreground command in the sandbox.
func (s *sandbox) daemon(name, dir, address string, args ...string) *harness.Daemon {
	return &harness.Daemon{Name: name, Dir: dir, Address: address,
		Command: func() *exec.Cmd { return s.command(args...) }}
}
