// Package testenv asks for what a test needs beyond Go, by trying it. Where it is
// absent the test skips and names the Debian package that brings it; where CI is
// true, which has them all installed, the test fails. It also gives tests and benches ports that
// nobody else gets.
package testenv

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strings"
	"testing"
)

// Program is the path of a program of a Debian package, which may be beside those
// that users call. With arguments it is run, and must end with status 0: so a
// script asks for the modules of its language.
func Program(t testing.TB, debian, name string, try ...string) string {
	t.Helper()
	SkipIfShort(t, "runs "+name)
	note(t)
	for _, dir := range []string{"", "/usr/sbin/", "/usr/local/sbin/"} {
		path, err := exec.LookPath(dir + name)
		if err != nil {
			continue
		}
		if len(try) > 0 {
			if out, err := exec.CommandContext(t.Context(), path, try...).CombinedOutput(); err != nil {
				Absent(t, fmt.Sprintf("needs the Debian package %s: %s %s: %v\n%s", debian, name, strings.Join(try, " "), err, out))
			}
		}
		return path
	}
	Absent(t, fmt.Sprintf("needs %s of the Debian package %s", name, debian))
	return ""
}

// Python is Debian's Python with modules of a package.
func Python(t testing.TB, debian string, modules ...string) string {
	t.Helper()
	return Program(t, debian, "/usr/bin/python3", "-c", "import "+strings.Join(modules, ", "))
}

// User is a user that a Debian package makes.
func User(t testing.TB, debian, name string) *user.User {
	t.Helper()
	note(t)
	u, err := user.Lookup(name)
	if err != nil {
		Absent(t, fmt.Sprintf("needs the user %s of the Debian package %s", name, debian))
	}
	return u
}

// Root is for what only root can do.
func Root(t testing.TB, why string) {
	t.Helper()
	SkipIfShort(t, "needs root")
	if os.Geteuid() != 0 {
		Absent(t, "needs root: "+why)
	}
}

// SkipIfShort skips the test under -short. Helpers that start clusters or other programs call it.
func SkipIfShort(t testing.TB, reason string) {
	t.Helper()
	if testing.Short() {
		t.Skip(reason + "; run without -short")
	}
}

// Absent ends a test that lacks something.
func Absent(t testing.TB, why string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal(why)
	}
	t.Skip(why)
}

// note adds the test's name to the file that NEED_LIST names, if any. So CI knows which tests
// must skip on a machine without the packages.
func note(t testing.TB) {
	t.Helper()
	path := os.Getenv("NEED_LIST")
	if path == "" {
		return
	}
	name, _, _ := strings.Cut(t.Name(), "/")
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666)
	if err == nil {
		_, err = fmt.Fprintln(f, name)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}
