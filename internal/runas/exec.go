package runas

import (
	"fmt"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// Exec replaces this process with a program that runs permanently as the owner, with the capabilities in keep.
// The program cannot gain privileges unless mayGainPrivileges is set. Exec returns only on failure, and the process must
// then exit, since it may have dropped some privileges.
func (o User) Exec(program string, args, env []string, capabilities []uintptr, mayGainPrivileges bool) error {
	// Credentials are per thread, and the new program inherits those of the calling thread.
	runtime.LockOSThread()
	if err := o.switchPermanently(capabilities, mayGainPrivileges); err != nil {
		return fmt.Errorf("cannot switch to user %s: %w", o, err)
	}
	return fmt.Errorf("cannot execute %s as %s: %w", program, o, syscall.Exec(program, args, env))
}

// switchPermanently sets this thread's user and groups to those of o, and prepares the given capabilities for
// inheritance across exec. Unless mayGainPrivileges is set, it also drops all others from the bounding set and sets
// no_new_privs.
func (o User) switchPermanently(capabilities []uintptr, mayGainPrivileges bool) error {
	var sets [2]unix.CapUserData
	for _, c := range capabilities {
		bit := uint32(1) << (c % 32)
		sets[c/32].Effective |= bit
		sets[c/32].Permitted |= bit
		sets[c/32].Inheritable |= bit
	}
	for c := uintptr(0); !mayGainPrivileges; c++ {
		if sets[min(c/32, 1)].Permitted&(1<<(c%32)) != 0 {
			continue
		}
		if unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0) != nil {
			break // no more capabilities, or not permitted to change the bounding set
		}
	}
	if err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0); err != nil {
		return err
	}
	if err := setGroups(o.groupIDs()); err != nil {
		return err
	}
	// Set the user last, because that drops the permission to change groups.
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESGID, uintptr(o.gid), uintptr(o.gid), uintptr(o.gid)); errno != 0 {
		return errno
	}
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(o.uid), uintptr(o.uid), uintptr(o.uid)); errno != 0 {
		return errno
	}
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	if err := unix.Capset(&header, &sets[0]); err != nil {
		return err
	}
	for _, c := range capabilities {
		if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, c, 0, 0); err != nil {
			return err
		}
	}
	if mayGainPrivileges {
		return nil
	}
	return unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
}
