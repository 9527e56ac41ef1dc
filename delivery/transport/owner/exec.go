package owner

import (
	"fmt"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// Exec replaces this process by a program that runs as the owner for good, with the
// capabilities named and no way to gain others, unless gain is set. It returns only
// if that fails; then the process must end, since it may have given up rights.
func (o Owner) Exec(program string, args, env []string, keep []uintptr, gain bool) error {
	// Rights are a thread's. The one that begins the program stands for the process
	// from then on.
	runtime.LockOSThread()
	if err := o.settle(keep, gain); err != nil {
		return fmt.Errorf("cannot switch to user %s: %w", o, err)
	}
	return fmt.Errorf("cannot execute %s as user %s: %w", program, o, syscall.Exec(program, args, env))
}

// settle makes this thread the owner's, with the capabilities that the next program
// is to inherit.
func (o Owner) settle(keep []uintptr, gain bool) error {
	var sets [2]unix.CapUserData
	for _, c := range keep {
		bit := uint32(1) << (c % 32)
		sets[c/32].Effective |= bit
		sets[c/32].Permitted |= bit
		sets[c/32].Inheritable |= bit
	}
	for c := uintptr(0); !gain; c++ {
		if sets[min(c/32, 1)].Permitted&(1<<(c%32)) != 0 {
			continue
		}
		if unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0) != nil {
			break // there are no more; or it may not, and the bound is its starter's
		}
	}
	if err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0); err != nil {
		return err
	}
	if err := setGroups(o.memberships()); err != nil {
		return err
	}
	// The user comes last: it gives up the right to change groups.
	if _, _, failed := unix.RawSyscall(unix.SYS_SETRESGID, uintptr(o.gid), uintptr(o.gid), uintptr(o.gid)); failed != 0 {
		return failed
	}
	if _, _, failed := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(o.uid), uintptr(o.uid), uintptr(o.uid)); failed != 0 {
		return failed
	}
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	if err := unix.Capset(&header, &sets[0]); err != nil {
		return err
	}
	for _, c := range keep {
		if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, c, 0, 0); err != nil {
			return err
		}
	}
	if gain {
		return nil
	}
	return unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
}
