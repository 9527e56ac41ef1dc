// Package readable is the permission check that shows root which files the node's user cannot read. Inspecting
// file modes would miss parent directories, groups and ACLs, so it validates the configuration again as that
// user.
package readable

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"quorumta/delivery/transport/owner"
	"quorumta/internal/config"
	"quorumta/node/founding/setup"
)

// checkTimeout limits the validation. Tables can be large.
const checkTimeout = 5 * time.Minute

// Closed returns messages about files that the node's user cannot read, with the commands that fix them. fatal
// means that the node would not start. Before the first start it ignores the files that init wrote, which that
// start gives to the user. It returns nothing if the node runs as root.
func Closed(ctx context.Context, f *config.File) (closed []string, fatal bool) {
	who, name, ok := nodeUser(f)
	if !ok {
		return nil, false
	}
	folder, err := filepath.Abs(filepath.Dir(f.Path()))
	if err != nil {
		return nil, false
	}
	if notStarted(folder, f.Data, who) {
		return unreadablePaths(f, who, name, folder, f.Data)
	}
	closed, _ = unreadablePaths(f, who, name)
	said, err := runCheckAs(ctx, f, who)
	if err != nil {
		said += err.Error()
	}
	known := strings.Join(closed, "\n")
	for line := range strings.Lines(said) {
		if before, _, denied := strings.Cut(line, ": permission denied"); denied && !strings.Contains(known, before[strings.LastIndexByte(before, ' ')+1:]+" cannot be read") {
			closed = append(closed, strings.TrimSpace(line)+": the node runs as user "+name)
		}
	}
	return closed, err != nil && len(closed) > 0
}

// notStarted reports whether the node has yet to start as who. The first-start file stays in the data
// directory, so there it counts only until who owns that directory.
func notStarted(folder, data string, who owner.Owner) bool {
	if _, err := os.Stat(filepath.Join(folder, setup.FirstStartFile)); err == nil {
		return true
	}
	if _, err := os.Stat(filepath.Join(data, setup.FirstStartFile)); err != nil {
		return false
	}
	of, err := owner.Of(data)
	return err == nil && of.UID() != who.UID()
}

// nodeUser returns the node's user: the configured one, or else the owner of the data directory, since systemd
// may start the node as that user. ok is false if that is root, or if the caller is not root.
func nodeUser(f *config.File) (who owner.Owner, name string, ok bool) {
	name, _, _ = strings.Cut(f.User, ":")
	if name == "" {
		of, err := owner.Of(f.Data)
		if errors.Is(err, fs.ErrNotExist) {
			of, err = owner.Of(filepath.Dir(f.Data)) // the user who will create it
		}
		if err != nil {
			return who, "", false
		}
		name = strconv.Itoa(of.UID())
	}
	who, err := owner.Lookup(cmp.Or(f.User, name))
	if err != nil || who.UID() == 0 || os.Geteuid() != 0 {
		return who, "", false // rules.Check reports unknown users
	}
	if u, err := user.LookupId(strconv.Itoa(who.UID())); err == nil {
		name = u.Username
	}
	return who, name, true
}

// runCheckAs runs this binary's check command as who and returns its standard error.
func runCheckAs(ctx context.Context, f *config.File, who owner.Owner) (said string, err error) {
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	path, err := filepath.Abs(f.Path())
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var complaints bytes.Buffer
	cmd := exec.CommandContext(ctx, program, "check", "--force", "--node", f.Node, "--config", path)
	cmd.Stderr, cmd.WaitDelay = &complaints, time.Second
	if err := who.Start(cmd, false); err != nil {
		return "", err
	}
	err = cmd.Wait()
	return complaints.String(), err
}
