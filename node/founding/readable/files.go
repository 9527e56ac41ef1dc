package readable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"quorumta/delivery/transport/owner"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
)

// closedFiles are lines about files and folders that a configuration names and who may not read,
// each with what mends it. Those below the folders of skipped are left out. file reports whether
// one of them is no folder.
func closedFiles(f *config.File, who owner.Owner, name string, skipped ...string) (lines []string, file bool) {
	for _, path := range named(f) {
		if slices.ContainsFunc(skipped, func(dir string) bool { return strings.HasPrefix(path, dir+"/") }) {
			continue
		}
		if commands := mend(path, who, name); len(commands) > 0 {
			lines = append(lines, fmt.Sprintf("%s cannot be read by %s, the user that the node runs as: %s", path, name, strings.Join(commands, " && ")))
			if info, err := os.Stat(path); err == nil && !info.IsDir() {
				file = true
			}
		}
	}
	return lines, file
}

// named are the files and folders that are there and that the node reads: the configuration's own,
// and all values that are the path of one.
func named(f *config.File) []string {
	paths := f.Files()
	var look func(v reflect.Value)
	look = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer, reflect.Interface:
			if !v.IsNil() {
				look(v.Elem())
			}
		case reflect.Struct:
			if v.Type() == reflect.TypeFor[value.Pipe]() { // commands run as users of their own
				return
			}
			for i := range v.NumField() {
				if field := v.Type().Field(i); field.IsExported() {
					look(v.Field(i))
				}
			}
		case reflect.Slice, reflect.Array:
			for i := range v.Len() {
				look(v.Index(i))
			}
		case reflect.Map:
			for _, key := range v.MapKeys() {
				look(v.MapIndex(key))
			}
		case reflect.String:
			if text := v.String(); strings.HasPrefix(text, "/") && text != f.Data && text != f.Log.To {
				if info, err := os.Stat(text); err == nil && (info.Mode().IsRegular() || info.IsDir()) {
					paths = append(paths, text)
				}
			}
		}
	}
	look(reflect.ValueOf(f).Elem())
	slices.Sort(paths)
	return slices.Compact(paths)
}

// mend are the commands by which a user may read a file or folder; none where it may already. Root
// calls it. Each folder on the way is tried by itself, since one that is closed hides the others.
func mend(path string, who owner.Owner, name string) (commands []string) {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		if closed(dir, who, func(fd int) error { return unix.Fstatat(fd, ".", new(unix.Stat_t), 0) }) {
			commands = append([]string{openFolder(dir, name)}, commands...)
		}
		if dir == "/" {
			break
		}
	}
	if closed(path, who, func(fd int) error {
		f, err := os.Open("/proc/self/fd/" + strconv.Itoa(fd))
		if err == nil {
			err = f.Close()
		}
		return err
	}) {
		commands = append(commands, "chgrp "+groupOf(name)+" "+quoted(path)+" && chmod g+rX "+quoted(path))
	}
	return commands
}

// closed reports whether the user is denied what try does with a file.
func closed(path string, who owner.Owner, try func(fd int) error) bool {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	return errors.Is(who.Do(func() error { return try(fd) }), fs.ErrPermission)
}

// openFolder lets a user through a folder: as a member of the group that may pass it, or as anybody.
func openFolder(dir, name string) string {
	if info, err := os.Stat(dir); err == nil && info.Mode().Perm()&0o010 != 0 {
		if of, err := owner.Of(dir); err == nil && of.GID() != 0 {
			if g, err := user.LookupGroupId(strconv.Itoa(of.GID())); err == nil {
				return "usermod -aG " + g.Name + " " + name
			}
		}
	}
	return "chmod o+x " + quoted(dir)
}

func groupOf(name string) string {
	if u, err := user.Lookup(name); err == nil {
		if g, err := user.LookupGroupId(u.Gid); err == nil {
			return g.Name
		}
	}
	return name
}

var plain = regexp.MustCompile(`^[A-Za-z0-9/._+=:,@%-]+$`)

// quoted is a path as a shell takes it.
func quoted(path string) string {
	if plain.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
