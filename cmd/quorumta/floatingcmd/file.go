package floatingcmd

import (
	"fmt"
	"os"
	"path/filepath"

	"quorumta/internal/fileutil"
	"quorumta/internal/keepalived"
)

const (
	// checkFile is the health check that the package installs.
	checkFile = "/usr/libexec/keepalived/quorumta-check"

	undoAdvice     = "run systemctl stop keepalived, move " + keepalived.InstalledPath + " aside and repeat the command"
	takeoverAdvice = `To take the address over from other mail servers, see "Taking over a floating address" in docs/from-postfix.md`
)

// describe returns the settings that the administrator may need to compare between nodes.
func (s *Setup) describe() string {
	return fmt.Sprintf("%s (interface %s, router ID %d)", s.Address, s.Interface, s.RouterID)
}

// readShipped returns the package's configuration. It fails if the health check is missing, because keepalived would
// then hold the address regardless of the node's state.
func readShipped() (string, error) {
	text, err := os.ReadFile(keepalived.ShippedPath)
	if err == nil {
		_, err = os.Stat(checkFile)
	}
	if err != nil {
		return "", fmt.Errorf("%w; install the quorumta package, or copy that file from deploy/keepalived", err)
	}
	return string(text), nil
}

// readInstalled returns the configuration that an earlier run or the playbook wrote to path, which may be absent. It
// fails for any other file.
func readInstalled(path string) (keepalived.File, error) {
	f, err := keepalived.Read(path)
	if err != nil || f.Origin == keepalived.Absent || f.Origin == keepalived.Generated {
		return f, err
	}
	advice := undoAdvice
	if f.RouterID != 0 {
		advice += fmt.Sprint(" with --router-id ", f.RouterID)
	}
	return f, fmt.Errorf("%s was not written by quorumta, or has been edited; maintain it by hand, or %s", path, advice)
}

// writeInstalled atomically replaces keepalived's configuration.
func writeInstalled(text string) error {
	if err := os.MkdirAll(filepath.Dir(keepalived.InstalledPath), 0o755); err != nil {
		return err
	}
	staged, err := fileutil.Stage(keepalived.InstalledPath, []byte(text), 0o644, nil)
	if err != nil {
		return err
	}
	return staged.Commit()
}
