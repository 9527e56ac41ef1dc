package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/fileutil"
	"quorumta/internal/runas"
	"quorumta/internal/textutil"
)

// testedUser is a user whose access is tested.
type testedUser struct {
	runas.User
	name string
	// isAnyRecipient is set if the user stands for every local recipient.
	isAnyRecipient bool
	// configPath is the path of the configuration, which a remedy may edit.
	configPath string
}

// maxFiles limits the unreadable files that are reported for one directory.
const maxFiles = 20

// unusablePaths returns a message, with the remedy, for each file, socket or program in refs that runAs cannot use.
// It ignores paths under skipped. fatal reports whether any is a file or a socket.
func unusablePaths(f *config.File, refs []config.FileRef, runAs testedUser, skipped ...string) (lines []string, fatal bool) {
	runAs.configPath = f.Path()
	for _, n := range append([]config.FileRef{{Path: f.Path(), Kind: schema.File}}, refs...) {
		if slices.ContainsFunc(skipped, func(dir string) bool { return strings.HasPrefix(n.Path, dir+"/") }) {
			continue
		}
		var found []string
		switch n.Kind {
		case schema.Socket:
			found = runAs.checkSocket(n.Path)
			fatal = fatal || found != nil
		case schema.Program:
			found = commandUser(f, n, runAs).checkProgram(n.Path, runAs)
		case schema.File:
			found = runAs.checkReadable(n.Path, n.Secret)
			fatal = fatal || found != nil
		case schema.Directory:
			found = runAs.checkReadable(n.Path, false)
			files, _ := n.Files() // the validation reports a directory that cannot be listed
			for i := 0; i < len(files) && len(found) < maxFiles; i++ {
				found = append(found, runAs.checkReadable(files[i], n.Secret)...)
			}
		}
		lines = append(lines, found...)
	}
	slices.Sort(lines)
	return slices.Compact(lines), fatal
}

// commandUser returns the user that runs the program n: that of its pipe transport, or else the node's.
func commandUser(f *config.File, n config.FileRef, node testedUser) testedUser {
	for i, t := range f.Transports {
		if t.Pipe == nil || !strings.HasPrefix(n.Key, "transports["+strconv.Itoa(i)+"].") {
			continue
		}
		spec := t.Pipe.User
		if t.Pipe.Account != "" {
			spec = "nobody" // it stands for any recipient
		}
		if o, err := runas.LookupUser(spec); spec != "" && err == nil {
			name, _, _ := strings.Cut(spec, ":")
			return testedUser{User: o, name: name, isAnyRecipient: t.Pipe.Account != ""}
		}
	}
	return node
}

// checkReadable returns a message, with the commands that fix it, if the user cannot read the file or directory at
// path. Like the other checks, it requires root, and returns nothing for a path that does not exist.
func (a testedUser) checkReadable(path string, secret bool) []string {
	info, err := os.Stat(path)
	if err != nil || (!info.Mode().IsRegular() && !info.IsDir()) {
		return nil
	}
	resolved := fileutil.ResolveSymlinks(path)
	commands := a.traverseCommands(path)
	denied := isDenied(resolved, a.User, func(fd int) error {
		f, err := os.Open("/proc/self/fd/" + strconv.Itoa(fd))
		if err == nil {
			err = f.Close()
		}
		return err
	})
	if denied {
		command := a.grantCommand(resolved, 0o040, "rX")
		if owner, err := runas.FileOwner(resolved); secret && err == nil && owner.UID() != 0 {
			command = "" // a secret that a group can read must belong to root, and its owner may still need it
		}
		commands = slices.Compact(append(commands, command))
	}
	if len(commands) == 0 {
		return nil
	}
	remedy := ": " + strings.Join(commands, " && ")
	if slices.Contains(commands, "") {
		remedy = a.copyRemedy(path, info)
	}
	return []string{fmt.Sprintf("%s cannot be read by %s, the user that the node runs as%s", path, a.name, remedy)}
}

// copyRemedy returns the end of the message about a path that the user cannot be given access to without taking it from
// another account. It advises a copy, and has commands only for a file that the configuration names literally.
func (a testedUser) copyRemedy(path string, info fs.FileInfo) string {
	target := filepath.Join(filepath.Dir(a.configPath), filepath.Base(path)+".copy")
	text, _ := os.ReadFile(a.configPath) // without it, there are no commands
	pattern := regexp.MustCompile(regexp.QuoteMeta(path) + `([\s"',}\]]|$)`)
	mentions := len(pattern.FindAll(text, -1))
	if _, err := os.Lstat(target); err == nil || info.IsDir() || !sedSafe.MatchString(path+target) ||
		mentions == 0 || mentions != strings.Count(string(text), path) {
		return "; another account needs it as it is, so configure a copy that belongs to root and that the group " + a.group() + " can read"
	}
	return fmt.Sprintf(" (another account needs it, so use a copy, and renew that when the file changes): install -m 640 -o root -g %s %s %s && sed -i --follow-symlinks 's|%s|%[3]s%[5]s",
		a.group(), path, target, strings.ReplaceAll(path, ".", `\.`), sedTarget(a.configPath))
}

// sedSafe matches paths in which only the dot is special to sed or a shell.
var sedSafe = regexp.MustCompile(`^[A-Za-z0-9/._+=@-]+$`)

// sedTarget returns the end of the command that edits the configuration at path.
func sedTarget(path string) string { return "|g' " + shellQuote(path) }

// RetargetRemedies makes the remedies in messages about a temporary configuration edit the file that it was made from.
func RetargetRemedies(messages, temporary, source string) string {
	return strings.ReplaceAll(messages, sedTarget(temporary), sedTarget(source))
}

// checkSocket returns a message if the user cannot connect to the socket at path. It suggests only a group to join,
// because opening a directory to everyone would expose the other sockets in it.
func (a testedUser) checkSocket(path string) []string {
	real := fileutil.ResolveSymlinks(path)
	var commands []string
	for _, dir := range a.inaccessibleParents(path) {
		commands = append(commands, a.addToGroupCommand(dir, 0o010))
	}
	if a.isDenied(real, unix.W_OK) {
		commands = append(commands, a.addToGroupCommand(real, 0o020))
	}
	if commands == nil {
		return nil
	}
	remedy := ": " + strings.Join(slices.Compact(commands), " && ")
	if slices.Contains(commands, "") {
		remedy = "; make its program listen on a socket that the group " + a.group() + " can use, for example in /run"
	}
	return []string{fmt.Sprintf("the socket %s cannot be used by %s, the user that the node runs as%s", path, a.name, remedy)}
}

// checkProgram returns a message, with the remedy, if the user cannot run the program at path. Directories are opened
// only to the node, since another user would have to join its group.
func (a testedUser) checkProgram(path string, node testedUser) []string {
	if _, err := os.Stat(path); err != nil {
		return nil
	}
	commands := a.traverseCommands(path)
	needsCopy := a.isAnyRecipient || (commands != nil && a.UID() != node.UID())
	if real := fileutil.ResolveSymlinks(path); a.isDenied(real, unix.X_OK) {
		commands = append(commands, a.grantCommand(real, 0o010, "rx"))
	}
	if commands == nil {
		return nil
	}
	name := a.name + ", the user that it is started as"
	remedy := ": " + strings.Join(commands, " && ")
	if a.isAnyRecipient {
		name = "every recipient, as whom it is started"
	}
	if needsCopy || slices.Contains(commands, "") {
		remedy = "; use a copy without secrets that all users can run, for example in /usr/local/bin"
	}
	return []string{fmt.Sprintf("%s cannot be run by %s%s", path, name, remedy)}
}

// maxLinks is the kernel's limit for the symbolic links in one path.
const maxLinks = 40

// parentDirs returns the directories that lead to path, including those that lead to the targets of symbolic links.
// Their names contain no links.
func parentDirs(path string) (dirs []string) {
	dir := "/"
	names := strings.Split(path, "/")
	for links := 0; len(names) > 0 && links <= maxLinks; {
		if !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
		next := filepath.Join(dir, names[0])
		target, err := os.Readlink(next)
		names = names[1:]
		if err != nil {
			dir = next
			continue
		}
		links++
		names = append(strings.Split(target, "/"), names...)
		if filepath.IsAbs(target) {
			dir = "/"
		}
	}
	return dirs
}

// inaccessibleParents returns the parents of path that the user cannot enter. It tests each separately, since an
// inaccessible one hides the rest.
func (a testedUser) inaccessibleParents(path string) []string {
	return slices.DeleteFunc(parentDirs(path), func(dir string) bool {
		return !isDenied(dir, a.User, func(fd int) error { return unix.Fstatat(fd, ".", new(unix.Stat_t), 0) })
	})
}

// traverseCommands returns the commands that let the user reach path through each directory's group. They never open
// a directory to everyone, because it may be all that protects the other files in it. A command is ""
// if there is no safe one.
func (a testedUser) traverseCommands(path string) (commands []string) {
	for _, dir := range a.inaccessibleParents(path) {
		commands = append(commands, a.grantCommand(dir, 0o010, "x"))
	}
	return slices.Compact(commands)
}

// grantCommand returns the command that gives the user the permissions for path, in chmod syntax, but no new permission
// to write. If another group has access, which it must keep, it returns the command that adds the user to that group,
// or "". groupBit is the permission that this group must have.
func (a testedUser) grantCommand(path string, groupBit fs.FileMode, permissions string) string {
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o070 != 0 {
		if owner, err := runas.FileOwner(path); err == nil && owner.GID() != 0 && owner.GID() != a.GID() {
			return a.addToGroupCommand(path, groupBit)
		}
	}
	return "chgrp " + a.group() + " " + shellQuote(path) + " && chmod g+" + permissions + ",g-w " + shellQuote(path)
}

// addToGroupCommand returns the command that adds the user to the group of path. It returns "" if that group is root or
// lacks the permission, or if the user is configured with a group and therefore has no others.
func (a testedUser) addToGroupCommand(path string, permission fs.FileMode) string {
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&permission != 0 && !strings.Contains(a.Name, ":") {
		if owner, err := runas.FileOwner(path); err == nil && owner.GID() != 0 {
			if g, err := user.LookupGroupId(strconv.Itoa(owner.GID())); err == nil {
				return "usermod -aG " + shellQuote(g.Name) + " " + shellQuote(a.name)
			}
		}
	}
	return ""
}

// isDenied reports whether the user is denied an access(2) mode on path itself, whatever its parents allow.
func (a testedUser) isDenied(path string, mode uint32) bool {
	return isDenied(path, a.User, func(fd int) error { return unix.Faccessat2(fd, "", mode, unix.AT_EMPTY_PATH|unix.AT_EACCESS) })
}

// isDenied reports whether try, run as runAs on a descriptor for path, fails with a permission error.
func isDenied(path string, runAs runas.User, try func(fd int) error) bool {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	return errors.Is(runAs.Do(func() error { return try(fd) }), fs.ErrPermission)
}

// group returns the user's primary group as an argument for a shell command.
func (a testedUser) group() string {
	id := strconv.Itoa(a.GID())
	if g, err := user.LookupGroupId(id); err == nil {
		return shellQuote(g.Name)
	}
	return id
}

var shellSafe = regexp.MustCompile(`^[A-Za-z0-9/._+=:,@%-]+$`)

// shellQuote quotes path for a shell if necessary.
func shellQuote(path string) string {
	if shellSafe.MatchString(path) {
		return path
	}
	return textutil.ShellQuote(path)
}
