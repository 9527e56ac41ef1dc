package smtptest

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// Domain is the domain that the servers deliver to their mailbox.
const Domain = "them.example"

// waitTimeout limits how long a test waits for another program.
const waitTimeout = 60 * time.Second

// ExternalServer is a mail server that runs until the test ends.
type ExternalServer struct {
	// Address is where it receives mail, host:port.
	Address string
	// Config is the path of its configuration file.
	Config string
	inbox  string
}

// AwaitMessages waits until the mailbox has n messages and returns all of them, unordered, with LF line endings.
func (s *ExternalServer) AwaitMessages(t testing.TB, n int) []string {
	t.Helper()
	var contents []string
	waitUntil(t, fmt.Sprintf("%d messages in the mailbox", n), func() bool {
		files, _ := filepath.Glob(filepath.Join(s.inbox, "*"))
		if len(files) < n {
			return false
		}
		contents = nil
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err != nil {
				return false
			}
			contents = append(contents, string(b))
		}
		return true
	})
	return contents
}

// MessageBody returns the body of a message with LF line endings.
func MessageBody(content string) string {
	_, body, _ := strings.Cut(content, "\n\n")
	return body
}

// requireRootProgram returns the path of a program from a Debian package, and requires the test to run as
// root.
func requireRootProgram(t testing.TB, debian, name string) string {
	t.Helper()
	testenv.RequireRoot(t, name+" of the Debian package "+debian+" runs its parts as users of their own")
	return testenv.RequireProgram(t, debian, name)
}

// startProgram runs a program in the foreground until the test ends. end, if not nil, is called to stop it.
func startProgram(t testing.TB, log string, stop func(), name string, args ...string) {
	t.Helper()
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(name, args...)
	cmd.Stdout = out
	cmd.Stderr = out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if stop != nil {
			stop()
		}
		_ = cmd.Process.Signal(os.Interrupt)
		killTimer := time.AfterFunc(waitTimeout, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait()
		killTimer.Stop()
		_ = out.Close()
		if t.Failed() {
			logged, _ := os.ReadFile(log)
			t.Logf("%s said:\n%s", name, logged)
		}
	})
}

// sharedTempDir creates a temporary directory with the given subdirectories, accessible to the server's users.
func sharedTempDir(t testing.TB, dirs ...string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "smtptest")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, f := range dirs {
		if err := os.MkdirAll(filepath.Join(dir, f), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// writeFile writes formatted text to path, or fails the test.
func writeFile(t testing.TB, path, format string, args ...any) {
	t.Helper()
	if err := os.WriteFile(path, fmt.Appendf(nil, format, args...), 0o644); err != nil {
		t.Fatal(err)
	}
}

// awaitGreeting waits until the server at address sends a 220 greeting.
func awaitGreeting(t testing.TB, address string) {
	t.Helper()
	waitUntil(t, "the greeting of "+address, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return false
		}
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
		code := make([]byte, 4)
		_, err = io.ReadFull(conn, code)
		_, _ = io.WriteString(conn, "QUIT\r\n")
		return err == nil && string(code) == "220 "
	})
}

// waitUntil polls a condition until it is true, and fails the test after waitTimeout.
func waitUntil(t testing.TB, desc string, condition func() bool) {
	t.Helper()
	deadline := time.After(waitTimeout)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !condition() {
		select {
		case <-deadline:
			t.Fatalf("timed out waiting for %s", desc)
		case <-tick.C:
		}
	}
}

// isListening reports whether a Unix socket accepts connections.
func isListening(t testing.TB, socket string) bool {
	conn, err := new(net.Dialer).DialContext(t.Context(), "unix", socket)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

// WriteKeyPair writes a self-signed certificate for name and its key as PEM files that the servers can read, and
// returns their paths.
func WriteKeyPair(t testing.TB, name string) (cert, key string) {
	t.Helper()
	issued := testenv.SelfSignedCert(t, name, "127.0.0.1")
	keyBytes, err := x509.MarshalECPrivateKey(issued.Key.(*ecdsa.PrivateKey))
	if err != nil {
		t.Fatal(err)
	}
	dir := sharedTempDir(t)
	cert = filepath.Join(dir, "cert.pem")
	key = filepath.Join(dir, "key.pem")
	writeFile(t, cert, "%s", issued.CertPEM)
	writeFile(t, key, "%s", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyBytes}))
	return cert, key
}
