package floating

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"quorumta/internal/system/atomicfile"
)

const (
	// The package installs these files.
	shippedFile = "/usr/share/quorumta/keepalived/keepalived.conf"
	checkFile   = "/usr/libexec/keepalived/quorumta-check"

	installedFile = "/etc/keepalived/keepalived.conf"
	undoAdvice    = "run systemctl stop keepalived, move " + installedFile + " aside and repeat the command"
)

// settings holds the variables of keepalived.conf.
type settings struct {
	address  netip.Addr
	device   string
	routerID int
	metrics  string // host:port
}

// describe returns the settings that the administrator may need to compare between nodes.
func (s settings) describe() string {
	return fmt.Sprintf("%s (interface %s, router ID %d)", s.address, s.device, s.routerID)
}

// render returns the shipped configuration with the settings and a checksum.
func (s settings) render(shipped string) string {
	text := shipped
	for name, value := range map[string]any{"ADDRESS": s.address, "INTERFACE": s.device, "ROUTER_ID": s.routerID, "METRICS": s.metrics} {
		text = definition(name).ReplaceAllLiteralString(text, fmt.Sprintf("$%s=%v", name, value))
	}
	return withChecksum(text)
}

// withChecksum prepends the line by which any later version recognizes an unedited file.
func withChecksum(text string) string {
	return fmt.Sprintf("# Written by quorumta, which never replaces an edited file. SHA-256 of the rest: %x\n%s", sha256.Sum256([]byte(text)), text)
}

// definition matches the line that defines a variable.
func definition(name string) *regexp.Regexp { return regexp.MustCompile(`(?m)^\$` + name + `=.*`) }

// variable returns the value of a variable in a configuration, or "".
func variable(text, name string) string {
	_, value, _ := strings.Cut(definition(name).FindString(text), "=")
	return value
}

// readShipped returns the package's configuration. It fails if the health check is missing, because keepalived would
// then hold the address regardless of the node's state.
func readShipped() (string, error) {
	text, err := os.ReadFile(shippedFile)
	if err == nil {
		_, err = os.Stat(checkFile)
	}
	if err != nil {
		return "", fmt.Errorf("%w; install the quorumta package, or copy that file from deploy/keepalived", err)
	}
	return string(text), nil
}

// readInstalled returns the configuration that an earlier run wrote to path, or "" if there is no file. It fails for
// any other file.
func readInstalled(path string) (string, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	text := string(content)
	_, rest, _ := strings.Cut(text, "\n")
	if info.Mode().IsRegular() && text == withChecksum(rest) {
		return text, nil
	}
	advice := undoAdvice
	if id := variable(text, "ROUTER_ID"); id != "" {
		advice += " with --router-id " + id
	}
	return "", fmt.Errorf("%s was not written by quorumta, or has been edited; maintain it by hand, or %s", path, advice)
}

// writeInstalled atomically replaces keepalived's configuration.
func writeInstalled(text string) error {
	if err := os.MkdirAll(filepath.Dir(installedFile), 0o755); err != nil {
		return err
	}
	staged, err := atomicfile.Stage(installedFile, []byte(text), 0o644, nil)
	if err != nil {
		return err
	}
	return staged.Commit()
}
