package throughput

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// sandbox is a private mount namespace in which /usr, /etc and /var are overlays and /run is empty. Installed
// files are kept in dir.
type sandbox struct {
	dir string
	// binds lists bind mounts as pairs of source and target.
	binds []string
}

//go:embed config/room.sh
var sandboxScript string

//go:embed config/install.sh
var installScript string

// installedMarker names the file that marks a complete installation.
const installedMarker = "installed"

// openSandbox opens the sandbox in dir and runs the install script for packages, unless that was done before.
// It requires root and Debian.
func openSandbox(ctx context.Context, dir string, packages ...string) (*sandbox, error) {
	for _, top := range []string{"/usr/", "/etc/", "/var/", "/run/"} {
		if strings.HasPrefix(dir, top) {
			return nil, fmt.Errorf("%s is under %s, which the sandboxes overlay; choose another directory for --rooms", dir, top)
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	r := &sandbox{dir: dir}
	markerFile := filepath.Join(dir, installedMarker)
	if _, err := os.Stat(markerFile); err == nil {
		return r, nil
	}
	cmd := r.command(append([]string{"sh", "-c", installScript, "install"}, packages...)...)
	log := filepath.Join(dir, "install.txt")
	out, err := os.Create(log)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd.Stdout = out
	cmd.Stderr = out
	stop := context.AfterFunc(ctx, func() {
		if cmd.Process != nil {
			_ = cmd.Process.Kill()
		}
	})
	defer stop()
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("install %s: %w: see %s", strings.Join(packages, " "), err, log)
	}
	return r, os.WriteFile(markerFile, nil, 0o644)
}

// bind returns a copy of the sandbox with source bind-mounted at target.
func (s *sandbox) bind(source, target string) *sandbox {
	return &sandbox{dir: s.dir, binds: append(s.binds[:len(s.binds):len(s.binds)], source, target)}
}

// command returns a command that runs in the sandbox.
func (s *sandbox) command(args ...string) *exec.Cmd {
	all := append([]string{"--mount", "--propagation", "private", "sh", "-c", sandboxScript, "room", s.dir}, s.binds...)
	return exec.Command("unshare", append(append(all, "--"), args...)...)
}

// runScript runs a shell script with arguments in the sandbox.
func (s *sandbox) runScript(script string, args ...string) error {
	out, err := s.command(append([]string{"sh", "-ec", script, "prepare"}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("prepare: %w: %s", err, out)
	}
	return nil
}
