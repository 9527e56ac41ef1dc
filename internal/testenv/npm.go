package testenv

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// InstallNPMPackage installs a package from the npm registry into a temporary directory and returns the path of
// its node_modules. A failure is treated like a missing program.
func InstallNPMPackage(t testing.TB, spec string) string {
	t.Helper()
	RequireProgram(t, "nodejs", "node")
	npm := RequireProgram(t, "npm", "npm")
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	install := exec.CommandContext(ctx, npm, "install", "--no-audit", "--no-fund", "--ignore-scripts",
		"--cache", filepath.Join(dir, "cache"), "--prefix", dir, spec)
	install.WaitDelay = time.Second
	if out, err := install.CombinedOutput(); err != nil {
		SkipMissing(t, fmt.Sprintf("needs %s from npm: %v\n%s", spec, err, out))
	}
	return filepath.Join(dir, "node_modules")
}
