package floatingcmd

import (
	"fmt"
	"os"
	"path/filepath"

	"quorumta/internal/fileutil"
	"quorumta/internal/keepalived"
)

const (
	// healthCheckPath is the health check that the package installs.
	healthCheckPath = "/usr/libexec/keepalived/quorumta-check"

	undoAdvice     = "run systemctl stop keepalived, move " + keepalived.InstalledPath + " aside and repeat the command"
	takeoverAdvice = `To take the address over from other mail servers, see "Taking over a floating address" in docs/from-postfix.md`
)

// describe returns the settings that the administrator may need to compare between nodes.
func (s *Setup) describe() string {
	return fmt.Sprintf("%s (interface %s, router ID %d)", s.Address, s.Interface, s.RouterID)
}

// readPackagedConfig returns the package's configuration. It fails if the health check is missing, because keepalived would
// then hold the address regardless of the node's state.
func readPackagedConfig() (string, error) {
	text, err := os.ReadFile(keepalived.ShippedPath)
	if err == nil {
		_, err = os.Stat(healthCheckPath)
	}
	if err != nil {
		return "", fmt.Errorf("%w; install the quorumta package, or copy that file from deploy/keepalived", err)
	}
	return string(text), nil
}

// readInstalledConfig returns the configuration that an earlier run or the playbook wrote to path, which may be absent. It
// fails for any other file.
func readInstalledConfig(path string) (keepalived.File, error) {
	f, err := keepalived.Read(path)
	if err != nil || f.Origin == keepalived.OriginAbsent || f.Origin == keepalived.OriginGenerated {
		return f, err
	}
	advice := undoAdvice
	if f.RouterID != 0 {
		advice += fmt.Sprint(" with --router-id ", f.RouterID)
	}
	return f, fmt.Errorf("%s was not written by quorumta, or has been edited; maintain it by hand, or %s", path, advice)
}

// writeInstalledConfig atomically replaces keepalived's configuration.
func writeInstalledConfig(text string) error {
	if err := os.MkdirAll(filepath.Dir(keepalived.InstalledPath), 0o755); err != nil {
		return err
	}
	staged, err := fileutil.Stage(keepalived.InstalledPath, []byte(text), 0o644, nil)
	if err != nil {
		return err
	}
	return staged.Commit()
}
