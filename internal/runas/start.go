package runas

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

// defaultTimerSlack is the kernel's default timer slack.
const defaultTimerSlack = 50 * time.Microsecond

// Start starts cmd as user o in a new session. The command inherits no capabilities and no open files except those in
// cmd. It cannot gain privileges through set-user-ID programs or file capabilities unless mayGainPrivileges is set.
func (o User) Start(cmd *exec.Cmd, mayGainPrivileges bool) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: o.Credential()}
	return onOwnThread(func() error {
		if err := o.dropInheritable(mayGainPrivileges); err != nil {
			return fmt.Errorf("cannot drop privileges: %w", err)
		}
		return cmd.Start()
	})
}

// onOwnThread runs f on a thread that exits afterward, so that f can drop privileges without affecting the
// process. It avoids the main thread, which cannot exit and represents the process in ps and /proc.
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

// dropInheritable removes from this thread everything that a command must not inherit. The capabilities for
// switching to the owner remain until exec, which clears them because they are not inheritable.
func (o User) dropInheritable(mayGainPrivileges bool) error {
	if err := closeOnExec(); err != nil {
		return err
	}
	if !mayGainPrivileges {
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return err
		}
		// Without CAP_SETPCAP the bounding set stays, which is harmless because no privileges can be gained.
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
	sets[0].Inheritable = 0
	sets[1].Inheritable = 0
	if err := unix.Capset(&header, &sets[0]); err != nil {
		return err
	}
	return unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(defaultTimerSlack), 0, 0, 0)
}

// closeOnExec marks all file descriptors from 3 upward as close-on-exec. Go already does so for its own, but
// not for those opened by C libraries or inherited at startup.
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

// setGroups sets the supplementary groups of the calling thread only.
func setGroups(groups []uint32) error {
	_, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(unsafe.Pointer(unsafe.SliceData(groups))), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
