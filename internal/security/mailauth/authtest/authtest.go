// Package authtest runs other people's programs that verify signatures, in a
// network of their own whose DNS the test answers: they know no way but port 53
// of what resolv.conf names.
package authtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorumta/internal/test/testenv"
)

// variable names the file that tells a child what to do.
const variable = "QUORUMTA_AUTHTEST"

// task is what a child does.
type task struct {
	// Records are lines of a master file.
	Records string
	Command []string
}

// Main is TestMain of a package that uses Run: the test's program is run again
// as the child.
func Main(m *testing.M) {
	if path := os.Getenv(variable); path != "" {
		if err := child(path); err != nil {
			fmt.Fprintln(os.Stderr, "authtest:", err)
			os.Exit(99)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// Run gives a message to a program, which the test has asked for (see need), and
// TXT records to its DNS. It returns what the program printed, and its error where
// it did not end with status 0.
func Run(t testing.TB, txt map[string]string, message []byte, command ...string) (string, error) {
	t.Helper()
	records := ""
	for name, value := range txt {
		records += TXT(name, value)
	}
	return RunIn(t, records, message, command...)
}

// TXT is the line of a master file for a text, in strings as long as they may be.
func TXT(name, value string) string {
	line := name + ". TXT"
	for ; len(value) > 255; value = value[255:] {
		line += ` "` + value[:255] + `"`
	}
	return line + ` "` + value + "\"\n"
}

// RunIn is Run with the records that Resolver takes.
func RunIn(t testing.TB, records string, message []byte, command ...string) (string, error) {
	t.Helper()
	testenv.Program(t, "util-linux", "unshare")
	testenv.Program(t, "iproute2", "ip")
	testenv.Root(t, "the program gets a network of its own")
	dir := t.TempDir()
	text, err := json.Marshal(task{records, command})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "task")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("unshare", "--net", "--mount", os.Args[0])
	cmd.Env = append(os.Environ(), variable+"="+path)
	cmd.Stdin = bytes.NewReader(message)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == 99 {
		t.Fatalf("%s", out)
	}
	return strings.TrimSpace(string(out)), err
}

// child answers DNS and becomes the parent of the program.
func child(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var what task
	if err := json.Unmarshal(text, &what); err != nil {
		return err
	}
	resolv := path + ".resolv"
	if err := os.WriteFile(resolv, []byte("nameserver 127.0.0.1\n"), 0o600); err != nil {
		return err
	}
	if err := unix.Mount(resolv, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("put resolv.conf in place: %w", err)
	}
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	w, err := parse(what.Records)
	if err != nil {
		return err
	}
	if _, _, err := w.serve("127.0.0.1:53"); err != nil {
		return err
	}
	cmd := exec.Command(what.Command[0], what.Command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	var exit *exec.ExitError
	if err := cmd.Run(); errors.As(err, &exit) {
		os.Exit(max(1, exit.ExitCode()))
	} else if err != nil {
		return err
	}
	return nil
}
