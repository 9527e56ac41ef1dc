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

	"quorumta/delivery/transport/owner"
	"quorumta/internal/config"
	"quorumta/node/founding/setup"
	"quorumta/node/launch"
	"quorumta/node/rules"
)

// staysRoot is what a node without a user means that root has started.
const staysRoot = "user is not set, so a node started by root keeps root privileges; create an unprivileged account (useradd --system NAME) and set user: NAME"

// gainsNothing is what it means for commands that this process cannot gain rights. A node
// with the key user gives that up at its start where no command needs it.
const gainsNothing = "allow_setuid has no effect because this process cannot gain privileges; restart the node and, under systemd, set NoNewPrivileges=no"

// rightsWarnings are what it means that root runs a node without a user, and that commands
// are to gain rights where nobody can.
func rightsWarnings(f *config.File) (warnings []string) {
	if given, err := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0); err == nil && given == 1 && gains(f) {
		warnings = append(warnings, gainsNothing)
	}
	if f.User != "" || os.Geteuid() != 0 {
		return warnings
	}
	warnings = append(warnings, staysRoot)
	if names := rules.RootsMailboxes(f); len(names) > 0 {
		warnings = append(warnings, "mailboxes are never written as root; these transports have no user and will write as the owner of the mailbox or its parent directory (or as nobody if root owns it): "+strings.Join(names, ", "))
	}
	return warnings
}

// become has the node run as the configuration's user from here on, with the
// capabilities that it needs: it begins anew, in the same process. It returns where
// it is that user already, and where none is named.
func become(f *config.File) error {
	if f.User == "" {
		return nil
	}
	who, err := owner.Lookup(f.User)
	if err != nil {
		return f.Fault("user", err.Error())
	}
	if who.Self() {
		return nil
	}
	if err := who.Permitted(); err != nil {
		return f.Fault("user", err.Error())
	}
	if err := handOver(f, who); err != nil {
		return fmt.Errorf("transfer ownership of the node's files to %s: %w", who, err)
	}
	return launch.As(who, capabilities(f, who), gains(f))
}

// denied is what it means for a node that it may not act for somebody.
func denied(who owner.Owner) string { return who.Permitted().Error() }

// unseen is what that means for who only reads a file over, and is not the node.
func unseen(who owner.Owner) string {
	return fmt.Sprintf("could not check whether the node can act as %s; run the check as root to verify this", who)
}

// lowPort is the first that needs no right.
const lowPort = 1024

// capabilities are those that the node needs beside its user's rights: for ports, and
// to write into mailboxes and run commands as others.
func capabilities(f *config.File, who owner.Owner) (keep []uintptr) {
	addresses := []string{f.Cluster.Listen, f.Admin.Listen, f.Admin.Metrics, f.TLS.ACME.HTTP, f.TLS.ACME.TLS}
	for _, l := range f.Listeners {
		addresses = append(addresses, l.Address)
	}
	addresses = append(addresses, f.API.Listen, f.View.Listen)
	for _, a := range addresses {
		_, text, err := net.SplitHostPort(a)
		if port, bad := strconv.Atoi(text); err == nil && bad == nil && port > 0 && port < lowPort {
			keep = append(keep, unix.CAP_NET_BIND_SERVICE)
			break
		}
	}
	if rules.ActsForOthers(f, who) {
		keep = append(keep, unix.CAP_SETUID, unix.CAP_SETGID)
	}
	return keep
}

// gains reports whether a command may gain rights: then the node cannot give that up.
func gains(f *config.File) bool {
	for _, t := range f.Transports {
		if t.Pipe != nil && t.Pipe.AllowSetUID {
			return true
		}
	}
	return false
}

// handOver makes the folders that are missing, for the user, and gives the user what
// init wrote as root. It touches nothing in a folder that others may write to.
func handOver(f *config.File, who owner.Owner) error {
	for _, folder := range []struct {
		path string
		mode fs.FileMode
	}{{filepath.Clean(f.Data), 0o700}, {filepath.Dir(f.Admin.Socket), 0o755}} {
		if _, err := os.Stat(folder.path); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(folder.path), 0o755), os.Mkdir(folder.path, folder.mode)); err != nil {
			return err
		}
		if err := who.Take(folder.path); err != nil {
			return err
		}
	}
	dir := filepath.Dir(f.Path())
	for _, mark := range []string{dir, f.Data} {
		if _, err := os.Stat(filepath.Join(mark, setup.FirstStartFile)); err == nil {
			if inside, err := filepath.Rel(dir, f.Data); mark == dir || err == nil && filepath.IsLocal(inside) {
				if err := who.Take(dir); err != nil {
					return err
				}
			}
			return who.Take(f.Data)
		}
	}
	return nil
}
