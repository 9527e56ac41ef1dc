package inject

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"

	"golang.org/x/sys/unix"
)

// Do calls f on a thread in the host's namespace, so that the sockets and processes it creates belong to the
// host. Goroutines started by f do not run there.
func (h *Host) Do(f func() error) error {
	if err := InNamespace(runDir+h.namespace, f); err != nil {
		return fmt.Errorf("host %s: %w", h.Name, err)
	}
	return nil
}

// InNamespace is like Host.Do for the network namespace in the file namespacePath, such as /proc/PID/ns/net.
func InNamespace(namespacePath string, f func() error) error {
	target, err := os.Open(namespacePath)
	if err != nil {
		return err
	}
	defer target.Close()
	runtime.LockOSThread()
	original, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("open the original network namespace: %w", err)
	}
	defer original.Close()
	if err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter the network namespace: %w", err)
	}
	err = f()
	if restoreErr := unix.Setns(int(original.Fd()), unix.CLONE_NEWNET); restoreErr != nil {
		// Leave the thread locked, so that no other goroutine runs in the wrong namespace.
		return fmt.Errorf("leave the network namespace: %w", restoreErr)
	}
	runtime.UnlockOSThread()
	return err
}

// Start starts cmd on the host.
func (h *Host) Start(cmd *exec.Cmd) error { return h.Do(cmd.Start) }
