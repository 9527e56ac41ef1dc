// Package dkimtest runs third-party signature verifiers in a network namespace whose DNS the test controls.
// These programs can only query port 53 of the servers in resolv.conf.
package dkimtest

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

	"quorumta/internal/testenv"
)

// taskEnv is the environment variable that holds the path of the child's task file.
const taskEnv = "QUORUMTA_AUTHTEST"

// task describes the DNS records and the command for a child process.
type task struct {
	// Records are lines of a master file.
	Records string   `json:"Records"`
	Command []string `json:"Command"`
}

// Main is the TestMain for packages that use Run, which re-executes the test binary as the child.
func Main(m *testing.M) {
	if path := os.Getenv(taskEnv); path != "" {
		if err := runChild(path); err != nil {
			fmt.Fprintln(os.Stderr, "authtest:", err)
			os.Exit(99)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// Run runs command with message on standard input and the given TXT records in its DNS. It returns the output,
// and an error if the exit status is not 0. The test must first check with testenv that the program is
// installed.
func Run(t testing.TB, txt map[string]string, message []byte, command ...string) (string, error) {
	t.Helper()
	var records strings.Builder
	for name, value := range txt {
		records.WriteString(TXT(name, value))
	}
	return RunIn(t, records.String(), message, command...)
}

// TXT returns the master file line for a TXT record, splitting the value into 255-byte strings.
func TXT(name, value string) string {
	var line strings.Builder
	line.WriteString(name + ". TXT")
	for ; len(value) > 255; value = value[255:] {
		line.WriteString(` "` + value[:255] + `"`)
	}
	return line.String() + ` "` + value + "\"\n"
}

// RunIn is like Run, but takes records in master file format.
func RunIn(t testing.TB, records string, message []byte, command ...string) (string, error) {
	t.Helper()
	testenv.RequireProgram(t, "util-linux", "unshare")
	testenv.RequireProgram(t, "iproute2", "ip")
	testenv.RequireRoot(t, "the program gets a network of its own")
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
	cmd.Env = append(os.Environ(), taskEnv+"="+path)
	cmd.Stdin = bytes.NewReader(message)
	out, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 99 {
		t.Fatalf("%s", out)
	}
	return strings.TrimSpace(string(out)), err
}

// runChild runs inside the namespace. It serves the DNS records of the task file at path and runs the task's
// command.
func runChild(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var job task
	if err := json.Unmarshal(text, &job); err != nil {
		return err
	}
	resolv := path + ".resolv"
	if err := os.WriteFile(resolv, []byte("nameserver 127.0.0.1\n"), 0o600); err != nil {
		return err
	}
	if err := unix.Mount(resolv, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("cannot install the test resolv.conf: %w", err)
	}
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	w, err := parseRecords(job.Records)
	if err != nil {
		return err
	}
	if _, _, err := w.serve("127.0.0.1:53"); err != nil {
		return err
	}
	cmd := exec.Command(job.Command[0], job.Command[1:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	var exit *exec.ExitError
	if err := cmd.Run(); errors.As(err, &exit) {
		os.Exit(max(1, exit.ExitCode()))
	} else if err != nil {
		return err
	}
	return nil
}
