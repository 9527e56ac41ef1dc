package owner

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// usualSlack is how late the kernel may wake a process that has said nothing.
const usualSlack = 50 * time.Microsecond

// Start starts a command as the owner, in a session of its own, with nothing that
// the node has beside: no capability, no open file but those of cmd, and no way to
// gain rights. gain leaves that way open, by programs with the set-user-ID bit or
// with capabilities of their own.
func (o Owner) Start(cmd *exec.Cmd, gain bool) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: o.Credential()}
	return onOwnThread(func() error {
		if err := o.bare(gain); err != nil {
			return fmt.Errorf("drop privileges: %w", err)
		}
		return cmd.Start()
	})
}

// onOwnThread runs f on a thread that ends with it, and with it what f has given
// up. The process's first thread is left alone: it cannot end, and stands for the
// process in ps and /proc.
func onOwnThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() {
			defer runtime.UnlockOSThread()
			done <- onOwnThread(f)
			return
		}
		done <- f()
	}()
	return <-done
}

// bare takes from this thread what a command must not inherit. The right to become
// the owner stays until the command begins: it ends there, since nothing says that
// it is handed on.
func (o Owner) bare(gain bool) error {
	if err := closeOnExec(); err != nil {
		return err
	}
	if !gain {
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return err
		}
		// Without CAP_SETPCAP the bounding set stays. It bounds what can be gained,
		// and nothing can.
		for c := uintptr(0); unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0) == nil; c++ {
		}
	}
	if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0); err != nil {
		return err
	}
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	sets[0].Inheritable, sets[1].Inheritable = 0, 0
	if err := unix.Capset(&header, &sets[0]); err != nil {
		return err
	}
	return unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(usualSlack), 0, 0, 0)
}

// closeOnExec has no file of the node's be open in a command: Go opens none that
// would, but libraries in C do, and some were open when the node began.
func closeOnExec() error {
	const first = 3
	if unix.CloseRange(first, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC) == nil {
		return nil
	}
	files, err := os.ReadDir("/proc/self/fd") // Linux before 5.11
	if err != nil {
		return err
	}
	for _, f := range files {
		if fd, err := strconv.Atoi(f.Name()); err == nil && fd >= first {
			syscall.CloseOnExec(fd)
		}
	}
	return nil
}

// setGroups gives this thread its groups.
func setGroups(groups []uint32) error {
	_, _, failed := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(unsafe.Pointer(unsafe.SliceData(groups))), 0)
	if failed != 0 {
		return failed
	}
	return nil
}
