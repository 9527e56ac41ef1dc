package availability

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// The shipped files, and the interval at which one runs the other.
const (
	configFile    = "keepalived.conf"
	checkFile     = "quorumta-check"
	checkInterval = time.Second
)

// configureKeepalived adapts the configuration in the directory shipped to the machine, and installs check as its
// health check.
func (m *machine) configureKeepalived(shipped string, check []byte) error {
	text, err := os.ReadFile(filepath.Join(shipped, configFile))
	if err != nil {
		return err
	}
	config := strings.ReplaceAll(string(text), "/usr/libexec/keepalived", m.dir)
	for name, value := range map[string]any{"ADDRESS": m.floating, "ROUTER_ID": m.floating.As4()[3]} {
		config = regexp.MustCompile(`(?m)^\$`+name+`=.*`).ReplaceAllLiteralString(config, fmt.Sprintf("$%s=%v", name, value))
	}
	return errors.Join(
		os.WriteFile(filepath.Join(m.dir, configFile), []byte(config), 0o644),
		os.WriteFile(filepath.Join(m.dir, checkFile), check, 0o755),
	)
}

func (m *machine) startKeepalived() error {
	run, err := os.MkdirTemp(m.dir, "run") // without the PID files of a killed process
	if err != nil {
		return err
	}
	m.keepalived, err = m.launch(m.vrrp, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp",
		"--use-file", filepath.Join(m.dir, configFile), "--pid", filepath.Join(run, "pid"), "--vrrp_pid", filepath.Join(run, "vrrp"))
	return err
}

// stopKeepalived makes keepalived hand the address over and exit.
func (m *machine) stopKeepalived(ctx context.Context) error {
	if err := m.keepalived.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return await(ctx, "keepalived to exit", func() bool { return len(m.vrrp.PIDs()) == 0 })
}

// holdsAddress reports whether the machine is known to have the floating address.
func (m *machine) holdsAddress(ctx context.Context) bool {
	out, err := m.run(ctx, "ip", "address", "show", "to", m.floating.String())
	return err == nil && len(out) > 0
}
