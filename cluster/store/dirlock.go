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
	// lockTimeout is how long to wait for another process that may be exiting, which takes just over ten
	// seconds with the default drain_grace. lockPollInterval is the time between checks.
	lockTimeout      = 20 * time.Second
	lockPollInterval = 50 * time.Millisecond
)

// AwaitUnlocked waits until no other process has locked the data directory. After 20 seconds it fails with an
// error that names that process. Nothing in the directory may be read before it returns, since the other
// process is still writing.
func AwaitUnlocked(ctx context.Context, dir string, log *slog.Logger) error {
	holder, locked := lockHolder(dir)
	if !locked {
		return nil
	}
	log.Warn("the data directory is in use; wait for the other process to exit", "dir", dir, "owner", holder, "at_most", lockTimeout)
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	tick := time.NewTicker(lockPollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return inUseError(dir)
		}
		if _, locked := lockHolder(dir); !locked {
			return nil
		}
	}
}

// IsInUse reports whether another process has locked the data directory.
func IsInUse(dir string) bool {
	_, locked := lockHolder(dir)
	return locked
}

// inUseError returns the error for a data directory that another process has locked.
func inUseError(dir string) error {
	holder, _ := lockHolder(dir)
	return fmt.Errorf("%s is in use: another quorumta process is running on it (%s); stop that process first", dir, holder)
}

// lockHolder describes the process that holds the lock on the log database, if there is one.
func lockHolder(dir string) (holder string, locked bool) {
	f, err := os.Open(filepath.Join(dir, "log", "LOCK"))
	if err != nil {
		return "", false // the directory has never been used
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); err != nil || lock.Type == unix.F_UNLCK {
		return "", false
	}
	if lock.Pid <= 0 {
		return "in another container or on another machine", true
	}
	command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", lock.Pid)) // it may have exited
	words := strings.Fields(strings.ReplaceAll(string(command), "\x00", " "))
	return strings.TrimSpace(fmt.Sprintf("process %d: %s", lock.Pid, strings.Join(words, " "))), true
}
