package node

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
)

func TestOnlyStaleUnixSocketsAreReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "smtp")
	open := newSocketOpener(&config.File{Listeners: []value.Listener{{Address: path, Mode: "0600"}}})
	first, err := open(path)
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("Stat(socket) = %v, %v; want mode 0600", info, err)
	}
	if _, err := open(path); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("opening a socket in use = %v, want an error", err)
	}
	first.(*net.UnixListener).SetUnlinkOnClose(false) // leave the file behind, as a killed process does
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second, err := open(path)
	if err != nil {
		t.Fatalf("opening a stale socket = %v, want nil", err)
	}
	if err := second.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := open(path); err == nil || !strings.Contains(err.Error(), "is not a socket") {
		t.Errorf("opening a regular file = %v, want an error that it is not a socket", err)
	}
}

// TestSystemdsSockets passes sockets to a child process as systemd does.
func TestSystemdsSockets(t *testing.T) {
	if name := os.Getenv("ASKED_FOR"); name != "" {
		l, err := newSocketOpener(&config.File{})("systemd:" + name)
		if err != nil {
			t.Log(err)
			return
		}
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, "220 here")
		_ = conn.Close()
		return
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	file, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	child := func(requested, names string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `LISTEN_PID=$$ exec "$0" -test.v -test.run='^TestSystemdsSockets$'`, os.Args[0])
		cmd.Env = append(os.Environ(), "ASKED_FOR="+requested, "LISTEN_FDS=2", "LISTEN_FDNAMES="+names)
		cmd.ExtraFiles = []*os.File{file, file}
		return cmd
	}
	for names, want := range map[string]string{"a:b": "no socket named smtp (found: a, b)", "smtp:smtp": "several sockets named smtp"} {
		if out, err := child("smtp", names).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("child with sockets %s = %v, %s; want output with %q", names, err, out, want)
		}
	}
	if _, err := newSocketOpener(&config.File{})("systemd:smtp"); err == nil || !strings.Contains(err.Error(), "systemd passed no sockets") {
		t.Errorf("opening without systemd = %v, want an error that no sockets were passed", err)
	}
	cmd := child("smtp", "other:smtp")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if output, err := io.ReadAll(conn); err != nil || string(output) != "220 here" {
		t.Errorf("read %q, %v; want \"220 here\"", output, err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
