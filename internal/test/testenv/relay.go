package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Relay is the program under test: the one that QUORUMTA_BIN names, so that tests of many packages
// share one, or one that is built into the folder.
func Relay(dir string) (path string, err error) {
	if path = os.Getenv("QUORUMTA_BIN"); path != "" {
		return path, nil
	}
	path = filepath.Join(dir, "quorumta")
	if out, err := exec.Command("go", "build", "-o", path, "quorumta/cmd/quorumta").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the program: %w: %s", err, out)
	}
	return path, nil
}
