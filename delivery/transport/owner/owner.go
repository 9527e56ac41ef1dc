// Package owner does what a transport does on this machine with the rights of a
// user of the system, never with those of the node. It is for Linux.
package owner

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

// Owner is a user and a group.
type Owner struct {
	// Name is how the configuration calls it.
	Name   string
	uid    int
	gid    int
	groups []int
	home   string
}

// Owns reports whether a file belongs to the user; who is root owns nothing here.
func (o Owner) Owns(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && o.uid != 0 && int(stat.Uid) == o.uid
}

// Lookup finds "user" or "user:group", by names or by numbers. "" is who runs
// the node. Whether it may act for the user Permitted tells.
func Lookup(name string) (Owner, error) {
	if name == "" {
		return node(), nil
	}
	who, group, _ := strings.Cut(name, ":")
	u, err := user.Lookup(who)
	if err != nil {
		if u, err = user.LookupId(who); err != nil {
			return Owner{}, fmt.Errorf("user %q does not exist on this host", who)
		}
	}
	o := Owner{Name: name, home: u.HomeDir}
	o.uid, _ = strconv.Atoi(u.Uid)
	o.gid, _ = strconv.Atoi(u.Gid)
	if o.groups, err = groupsOf(u); err != nil {
		return Owner{}, fmt.Errorf("cannot find the groups of user %s: %w", who, err)
	}
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			if g, err = user.LookupGroupId(group); err != nil {
				return Owner{}, fmt.Errorf("group %q does not exist on this host", group)
			}
		}
		o.gid, _ = strconv.Atoi(g.Gid)
		o.groups = []int{o.gid}
	}
	return o, nil
}

// Permitted fails where this process may not act for the owner, and says what to do.
func (o Owner) Permitted() error {
	if o.Self() || maySwitch() {
		return nil
	}
	return fmt.Errorf("the node lacks permission to deliver as %s; if the top-level user key is set, restart the node, otherwise grant it CAP_SETUID and CAP_SETGID", o.Name)
}

// node is who runs the node, with the groups that the system gives that user: the
// node may have been started with others. Who has no entry keeps those.
func node() Owner {
	o := Owner{uid: os.Geteuid(), gid: os.Getegid()}
	if u, err := user.LookupId(strconv.Itoa(o.uid)); err == nil {
		if groups, err := groupsOf(u); err == nil {
			o.groups = groups
			return o
		}
	}
	o.groups, _ = unix.Getgroups()
	return o
}

// groupsOf are the numbers of a user's groups.
func groupsOf(u *user.User) (groups []int, err error) {
	ids, err := u.GroupIds()
	for _, id := range ids {
		if n, err := strconv.Atoi(id); err == nil {
			groups = append(groups, n)
		}
	}
	return groups, err
}

// maySwitch reports whether this process may act for other users.
func maySwitch() bool {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if unix.Capget(&header, &data[0]) != nil {
		return false
	}
	const needed = 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID
	return data[0].Effective&needed == needed
}

// Self reports whether the owner is who runs this process.
func (o Owner) Self() bool { return o.uid == os.Geteuid() && o.gid == os.Getegid() }

// Is reports whether both are the same user and group.
func (o Owner) Is(other Owner) bool { return o.uid == other.uid && o.gid == other.gid }

// UID is the number of the user.
func (o Owner) UID() int { return o.uid }

// GID is the number of the group.
func (o Owner) GID() int { return o.gid }

// Home is the user's home; "" for who runs the node.
func (o Owner) Home() string { return o.home }

// Credential has a command run as the owner, with the owner's groups; nil where
// the node may not change them, and runs as the owner.
func (o Owner) Credential() *syscall.Credential {
	if !maySwitch() {
		return nil
	}
	return &syscall.Credential{Uid: uint32(o.uid), Gid: uint32(o.gid), Groups: o.memberships()}
}

// memberships are the owner's groups as the kernel takes them.
func (o Owner) memberships() []uint32 {
	groups := make([]uint32, len(o.groups))
	for i, g := range o.groups {
		groups[i] = uint32(g)
	}
	return groups
}

// Do runs f with the owner's rights on files: what f opens, makes and renames is
// done by the owner. f must not start a goroutine, nor read what belongs to the
// node.
func (o Owner) Do(f func() error) error {
	if o.Self() {
		return f()
	}
	done := make(chan error, 1)
	go func() {
		// The rights are the thread's. Where they cannot be given back it ends
		// with the goroutine.
		runtime.LockOSThread()
		err, restored := o.switched(f)
		if restored {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// switched runs f as the owner on this thread.
func (o Owner) switched(f func() error) (err error, restored bool) {
	own, err := unix.Getgroups()
	if err != nil {
		return fmt.Errorf("cannot find the node's groups: %w", err), true
	}
	back := Owner{uid: os.Geteuid(), gid: os.Getegid(), groups: own}
	defer func() { restored = back.become() == nil }()
	if err := o.become(); err != nil {
		return err, false
	}
	return f(), false
}

// become gives this thread the owner's rights on files. The user comes last when
// they are taken: it gives up the right to change groups where it matters.
func (o Owner) become() error {
	if err := setGroups(o.memberships()); err != nil {
		return fmt.Errorf("cannot switch to the groups of user %s: %w", o.Name, err)
	}
	// setfsuid(2) tells nothing: what it was is what a second call says.
	_, _ = unix.SetfsgidRetGid(o.gid)
	_, _ = unix.SetfsuidRetUid(o.uid)
	gid, _ := unix.SetfsgidRetGid(-1)
	uid, _ := unix.SetfsuidRetUid(-1)
	if uid != o.uid || gid != o.gid {
		return errors.New("switch to user " + o.Name + ": not permitted")
	}
	return nil
}

// String is the name, as errors show it.
func (o Owner) String() string {
	if o.Name == "" {
		return "the node's user"
	}
	return "user " + o.Name
}
