// Package runas runs file operations and commands as a system user (run-as), without the node's own
// privileges. It works only on Linux.
//
// Credentials are changed on a single locked thread, so concurrent calls do not affect each other.
package runas

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// User is a user and a group.
type User struct {
	// Name is the name given in the configuration.
	Name   string
	uid    int
	gid    int
	groups []int
	home   string
}

// Owns reports whether a file belongs to the user. It is always false for root.
func (o User) Owns(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && o.uid != 0 && int(stat.Uid) == o.uid
}

// LookupUser resolves "user" or "user:group", given as names or numbers. "" means the node's own user. Use
// Permitted to check whether the node may act as the result.
func LookupUser(name string) (User, error) {
	if name == "" {
		return nodeUser(), nil
	}
	userName, group, _ := strings.Cut(name, ":")
	u, err := user.Lookup(userName)
	if err != nil {
		u, err = user.LookupId(userName)
		if err != nil {
			return User{}, fmt.Errorf("user %q does not exist on this host", userName)
		}
	}
	o := User{Name: name, home: u.HomeDir}
	o.uid, _ = strconv.Atoi(u.Uid)
	o.gid, _ = strconv.Atoi(u.Gid)
	o.groups, err = groupsOf(u)
	if err != nil {
		return User{}, fmt.Errorf("cannot find the groups of user %s: %w", userName, err)
	}
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			g, err = user.LookupGroupId(group)
			if err != nil {
				return User{}, fmt.Errorf("group %q does not exist on this host", group)
			}
		}
		o.gid, _ = strconv.Atoi(g.Gid)
		o.groups = []int{o.gid}
	}
	return o, nil
}

// CurrentUser returns this process's user with the groups that it has now, including any that systemd has added.
func CurrentUser() User {
	groups, _ := unix.Getgroups()
	return User{uid: os.Geteuid(), gid: os.Getegid(), groups: groups}
}

// CheckPermitted returns an error with advice if this process cannot act as the owner.
func (o User) CheckPermitted() error {
	if o.IsCurrent() || canSwitchUser() {
		return nil
	}
	return fmt.Errorf("the node lacks permission to deliver as %s; if the top-level \"user\" key is set, restart the node; otherwise, grant the node CAP_SETUID and CAP_SETGID", o.Name)
}

// nodeUser returns the user that runs the node, with its groups from the system database, which may differ
// from those of the process. A user without an entry keeps the process's groups.
func nodeUser() User {
	o := User{uid: os.Geteuid(), gid: os.Getegid()}
	if u, err := user.LookupId(strconv.Itoa(o.uid)); err == nil {
		if groups, err := groupsOf(u); err == nil {
			o.groups = groups
			return o
		}
	}
	o.groups, _ = unix.Getgroups()
	return o
}

// groupsOf returns the IDs of a user's groups.
func groupsOf(u *user.User) (groups []int, err error) {
	ids, err := u.GroupIds()
	for _, id := range ids {
		if n, err := strconv.Atoi(id); err == nil {
			groups = append(groups, n)
		}
	}
	return groups, err
}

// canSwitchUser reports whether this process has CAP_SETUID and CAP_SETGID.
func canSwitchUser() bool {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if unix.Capget(&header, &data[0]) != nil {
		return false
	}
	const needed = 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID
	return data[0].Effective&needed == needed
}

// IsCurrent reports whether the owner is this process's effective user and group.
func (o User) IsCurrent() bool { return o.uid == os.Geteuid() && o.gid == os.Getegid() }

// Is reports whether both are the same user and group.
func (o User) Is(other User) bool { return o.uid == other.uid && o.gid == other.gid }

// UID returns the user ID.
func (o User) UID() int { return o.uid }

// GID returns the group ID.
func (o User) GID() int { return o.gid }

// Home returns the user's home directory, or "" for the node's own user.
func (o User) Home() string { return o.home }

// Credential returns the credentials for running a command as the owner, or nil if this process cannot switch
// users.
func (o User) Credential() *syscall.Credential {
	if !canSwitchUser() {
		return nil
	}
	return &syscall.Credential{Uid: uint32(o.uid), Gid: uint32(o.gid), Groups: o.groupIDs()}
}

// groupIDs returns the owner's groups in the form that system calls take.
func (o User) groupIDs() []uint32 {
	groups := make([]uint32, len(o.groups))
	for i, g := range o.groups {
		groups[i] = uint32(g)
	}
	return groups
}

// Do runs f with the owner's file system permissions. f must not start goroutines or read the node's own
// files.
func (o User) Do(f func() error) error {
	if o.IsCurrent() {
		return f()
	}
	done := make(chan error, 1)
	go func() {
		// Credentials are per thread. If they cannot be restored, the thread stays locked and exits with the
		// goroutine.
		runtime.LockOSThread()
		err, restored := o.runSwitched(f)
		if restored {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// runSwitched runs f as the owner on this thread, and reports whether the original credentials were restored
// afterward.
func (o User) runSwitched(f func() error) (err error, restored bool) {
	originalGroups, err := unix.Getgroups()
	if err != nil {
		return fmt.Errorf("cannot find the node's groups: %w", err), true
	}
	original := User{uid: os.Geteuid(), gid: os.Getegid(), groups: originalGroups}
	defer func() { restored = original.setFileCredentials() == nil }()
	if err := o.setFileCredentials(); err != nil {
		return err, false
	}
	return f(), false
}

// setFileCredentials sets this thread's groups and file system IDs to the owner's. It sets the user last,
// since that can drop privileges.
func (o User) setFileCredentials() error {
	if err := setGroups(o.groupIDs()); err != nil {
		return fmt.Errorf("cannot switch to the groups of user %s: %w", o.Name, err)
	}
	// setfsuid(2) reports no errors, so check the result with a second call.
	_, _ = unix.SetfsgidRetGid(o.gid)
	_, _ = unix.SetfsuidRetUid(o.uid)
	gid, _ := unix.SetfsgidRetGid(-1)
	uid, _ := unix.SetfsuidRetUid(-1)
	if uid != o.uid || gid != o.gid {
		return errors.New("cannot switch to user " + o.Name + ": not permitted")
	}
	return nil
}

// String describes the owner for error messages.
func (o User) String() string {
	if o.Name == "" {
		return "the node's user"
	}
	return "user " + o.Name
}
