package store

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// ownerPatience is for how long a process waits for another one that may be ending: with
	// drain_grace at its default that takes ten seconds and a little. ownerPause is
	// between two looks.
	ownerPatience = 20 * time.Second
	ownerPause    = 50 * time.Millisecond
)

// AwaitOwner returns when no other process has the data directory. It waits for one that ends, and
// fails after twenty seconds with an error that names it. Nothing in the directory may be read
// before: the other process still writes.
func AwaitOwner(ctx context.Context, dir string, log *slog.Logger) error {
	owner, has := ownerOf(dir)
	if !has {
		return nil
	}
	log.Warn("the data directory is in use; wait for the other process to exit", "dir", dir, "owner", owner, "at_most", ownerPatience)
	ctx, cancel := context.WithTimeout(ctx, ownerPatience)
	defer cancel()
	tick := time.NewTicker(ownerPause)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return inUse(dir)
		}
		if _, has := ownerOf(dir); !has {
			return nil
		}
	}
}

// inUse is the error of a directory that another process has.
func inUse(dir string) error {
	owner, _ := ownerOf(dir)
	return fmt.Errorf("%s is in use: another quorumta process is running on it (%s); stop that process first", dir, owner)
}

// ownerOf is the process that has locked the Pebble of the logs.
func ownerOf(dir string) (owner string, has bool) {
	f, err := os.Open(filepath.Join(dir, "log", "LOCK"))
	if err != nil {
		return "", false // nobody has ever run here
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); err != nil || lock.Type == unix.F_UNLCK {
		return "", false
	}
	if lock.Pid <= 0 {
		return "in another container or on another machine", true
	}
	command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", lock.Pid)) // it may have ended
	words := strings.Fields(strings.ReplaceAll(string(command), "\x00", " "))
	return strings.TrimSpace(fmt.Sprintf("process %d: %s", lock.Pid, strings.Join(words, " "))), true
}
