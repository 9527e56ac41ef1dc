package node

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/runas"
	"quorumta/node/setup"
	"quorumta/toolchain/compile"
)

// runsAsRootWarning applies if root starts a node with no user configured.
const runsAsRootWarning = "the key \"user\" is not set, so a node started by root keeps root privileges; create an unprivileged account (useradd --system NAME) and set user: NAME"

// noNewPrivsWarning applies if allow_setuid is set but the process cannot gain privileges. A node with a
// configured user sets no_new_privs at startup unless a command needs setuid.
const noNewPrivsWarning = "allow_setuid has no effect because this process cannot gain privileges; restart the node and, under systemd, set NoNewPrivileges=no"

// privilegeWarnings returns the warnings about running as root and about an ineffective allow_setuid.
func privilegeWarnings(f *config.File) (warnings []strict.Finding) {
	if noNewPrivs, err := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0); err == nil && noNewPrivs == 1 && allowsSetUID(f) {
		warnings = strict.Warnings(noNewPrivsWarning)
	}
	if f.User != "" || os.Geteuid() != 0 {
		return warnings
	}
	warnings = append(warnings, strict.Finding{Message: runsAsRootWarning})
	if names := compile.RootMaildirTransports(f); len(names) > 0 {
		warnings = append(warnings, strict.Warningf("", "mailboxes are never written as root; these transports do not set \"user\" "+
			"and will write as the owner of the mailbox or its parent directory (or as nobody if root owns it): %s", strings.Join(names, ", ")))
	}
	return warnings
}

// switchUser re-executes the process as the configured user, with the capabilities that it needs. It returns
// only on error, if no user is configured, or if it is already that user.
func switchUser(f *config.File) error {
	if f.User == "" {
		return nil
	}
	runAs, err := runas.LookupUser(f.User)
	if err != nil {
		return f.ErrorAt("user", err.Error())
	}
	if runAs.IsCurrent() {
		return nil
	}
	if runAs.CheckPermitted() != nil {
		return f.ErrorAt("user", fmt.Sprintf("cannot switch to %s; start the node as root or as that user", runAs))
	}
	if err := chownNodeFiles(f, runAs); err != nil {
		return fmt.Errorf("cannot transfer ownership of the node's files to %s: %w", runAs, err)
	}
	return reexecAs(runAs, requiredCapabilities(f, runAs), allowsSetUID(f))
}

// permissionDeniedText explains why this process may not act as runAs, which must be the case.
func permissionDeniedText(runAs runas.User) string { return runAs.CheckPermitted().Error() }

// permissionUncheckedText is the warning of an unprivileged check that cannot verify whether the node may act
// as runAs.
func permissionUncheckedText(runAs runas.User) string {
	return fmt.Sprintf("could not check whether the node can act as %s; run the check as root to verify this", runAs)
}

// firstUnprivilegedPort is the lowest port that needs no capability.
const firstUnprivilegedPort = 1024

// requiredCapabilities returns the capabilities needed to bind privileged ports and to deliver as other users.
func requiredCapabilities(f *config.File, runAs runas.User) (capabilities []uintptr) {
	addresses := []string{f.Cluster.Listen, f.Admin.Listen, f.Admin.Metrics, f.TLS.ACME.HTTP, f.TLS.ACME.TLS}
	for _, l := range f.Listeners {
		addresses = append(addresses, l.Address)
	}
	addresses = append(addresses, f.API.Listen, f.Web.Listen)
	for _, a := range addresses {
		_, text, err := net.SplitHostPort(a)
		if port, parseErr := strconv.Atoi(text); err == nil && parseErr == nil && port > 0 && port < firstUnprivilegedPort {
			capabilities = append(capabilities, unix.CAP_NET_BIND_SERVICE)
			break
		}
	}
	if compile.RunsAsOtherUsers(f, runAs) {
		capabilities = append(capabilities, unix.CAP_SETUID, unix.CAP_SETGID)
	}
	return capabilities
}

// allowsSetUID reports whether any pipe transport may gain privileges, which rules out no_new_privs.
func allowsSetUID(f *config.File) bool {
	for _, t := range f.Transports {
		if t.Pipe != nil && t.Pipe.AllowSetUID {
			return true
		}
	}
	return false
}

// chownNodeFiles creates missing directories for runAs, and gives runAs the files that init wrote as root. It
// changes nothing in a directory that others can write to.
func chownNodeFiles(f *config.File, runAs runas.User) error {
	for _, subdir := range []struct {
		path string
		mode fs.FileMode
	}{{filepath.Clean(f.DataDir), 0o700}, {filepath.Dir(f.Admin.Socket), 0o755}} {
		if _, err := os.Stat(subdir.path); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(subdir.path), 0o755), os.Mkdir(subdir.path, subdir.mode)); err != nil {
			return err
		}
		if err := runAs.Chown(subdir.path); err != nil {
			return err
		}
	}
	dir := filepath.Dir(f.Path())
	for _, target := range []string{dir, f.DataDir} {
		if _, err := os.Stat(filepath.Join(target, setup.FirstStartFile)); err == nil {
			if inside, err := filepath.Rel(dir, f.DataDir); target == dir || (err == nil && filepath.IsLocal(inside)) {
				if err := runAs.Chown(dir); err != nil {
					return err
				}
			}
			return runAs.Chown(f.DataDir)
		}
	}
	return nil
}
