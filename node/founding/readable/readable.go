// Package readable tells root what the node's user cannot read. Root can read all files, and
// who only looks at their modes misses folders, groups and access lists: so the configuration
// is read over once more, by that user.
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

// patience is how long reading it over may take: tables can be large.
const patience = 5 * time.Minute

// Closed are lines about what the node's user finds closed, with the commands that mend it; with
// fatal the node would not start. Before the first start, which gives the user what init has written,
// they are about other files alone. There are none where the node runs as root.
func Closed(ctx context.Context, f *config.File) (closed []string, fatal bool) {
	who, name, ok := runs(f)
	if !ok {
		return nil, false
	}
	folder, err := filepath.Abs(filepath.Dir(f.Path()))
	if err != nil {
		return nil, false
	}
	if notStarted(folder, f.Data, who) {
		return closedFiles(f, who, name, folder, f.Data)
	}
	closed, _ = closedFiles(f, who, name)
	said, err := checked(ctx, f, who)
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

// notStarted reports whether the first start as the user is still to come. The file that marks it
// moves into the data directory and stays there, so there it counts only until the user has that.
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

// runs is as whom the node runs: the user of the configuration or, for systemd may begin it as
// somebody, whose data directory it is. ok is false where that is root, or where root does not ask.
func runs(f *config.File) (who owner.Owner, name string, ok bool) {
	name, _, _ = strings.Cut(f.User, ":")
	if name == "" {
		of, err := owner.Of(f.Data)
		if errors.Is(err, fs.ErrNotExist) {
			of, err = owner.Of(filepath.Dir(f.Data)) // who makes it
		}
		if err != nil {
			return who, "", false
		}
		name = strconv.Itoa(of.UID())
	}
	who, err := owner.Lookup(cmp.Or(f.User, name))
	if err != nil || who.UID() == 0 || os.Geteuid() != 0 {
		return who, "", false // rules.Check tells of users that are not there
	}
	if u, err := user.LookupId(strconv.Itoa(who.UID())); err == nil {
		name = u.Username
	}
	return who, name, true
}

// checked has this program check the configuration as the user, and returns what it complains
// of.
func checked(ctx context.Context, f *config.File, who owner.Owner) (said string, err error) {
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	path, err := filepath.Abs(f.Path())
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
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
