// Package testenv checks for the programs, users and privileges that a test needs, allocates ports for
// tests and benchmarks, builds X.509 certificates, and waits for conditions.
//
// If something is missing, the test is skipped with the name of the Debian package that provides it. If CI is
// "true", the test fails instead, because CI installs everything.
//
// [SelfSignedCert], [NewCA] and [Cert.Issue] build the common certificates, and [NewCert] all others. Validity is
// relative to time.Now, so a test that uses synctest must create its certificates inside the bubble.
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

// RequireProgram returns the path of a program from the given Debian package, also searching the sbin directories. If
// try is given, the program must succeed with these arguments, which lets a test check for language modules.
// Otherwise RequireProgram calls SkipMissing.
func RequireProgram(t testing.TB, debianPackage, name string, try ...string) string {
	t.Helper()
	SkipIfShort(t, "runs "+name)
	recordTest(t, "NEED_LIST")
	for _, dir := range []string{"", "/usr/sbin/", "/usr/local/sbin/"} {
		path, err := exec.LookPath(dir + name)
		if err != nil {
			continue
		}
		if len(try) > 0 {
			if out, err := exec.CommandContext(t.Context(), path, try...).CombinedOutput(); err != nil {
				SkipMissing(t, fmt.Sprintf("needs the Debian package %s: %s %s: %v\n%s", debianPackage, name, strings.Join(try, " "), err, out))
			}
		}
		return path
	}
	SkipMissing(t, fmt.Sprintf("needs %s of the Debian package %s", name, debianPackage))
	return ""
}

// RequirePython returns the path of the system RequirePython after checking that it can import the modules.
func RequirePython(t testing.TB, debianPackage string, modules ...string) string {
	t.Helper()
	return RequireProgram(t, debianPackage, "/usr/bin/python3", "-c", "import "+strings.Join(modules, ", "))
}

// RequireUser returns a system user that the given Debian package creates, or calls SkipMissing.
func RequireUser(t testing.TB, debianPackage, name string) *user.User {
	t.Helper()
	recordTest(t, "NEED_LIST")
	u, err := user.Lookup(name)
	if err != nil {
		SkipMissing(t, fmt.Sprintf("needs the user %s of the Debian package %s", name, debianPackage))
	}
	return u
}

// RequireRoot calls SkipMissing unless the test is running as root.
func RequireRoot(t testing.TB, reason string) {
	t.Helper()
	SkipIfShort(t, "needs root")
	if os.Geteuid() != 0 {
		SkipMissing(t, "needs root: "+reason)
	}
}

// SkipIfShort skips the test under -short. Helpers that start clusters or other programs call it.
func SkipIfShort(t testing.TB, reason string) {
	t.Helper()
	if testing.Short() {
		recordTest(t, "SHORT_LIST")
		t.Skip(reason + "; run without -short")
	}
}

// SkipMissing skips a test whose prerequisite is missing, or fails it in CI.
func SkipMissing(t testing.TB, reason string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal(reason)
	}
	t.Skip(reason)
}

// recordTest appends the name of the top-level test to the file that the environment variable names, if any.
// CI uses NEED_LIST to check that tests skip without their packages, and SHORT_LIST to run the tests that
// -short has skipped.
func recordTest(t testing.TB, variable string) {
	t.Helper()
	path := os.Getenv(variable)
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
