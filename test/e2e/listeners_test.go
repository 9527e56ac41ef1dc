package e2e

import (
	"net"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// answersSMTP reports whether an SMTP server answers at an address.
func answersSMTP(address string) bool {
	c, err := smtp.Dial(address)
	return err == nil && c.Quit() == nil
}

func TestReloadChangesListeners(t *testing.T) {
	t.Parallel()
	node := startTrial(t, harness.TrialOptions{Nodes: 1}).Cluster.Nodes[0]
	original, err := os.ReadFile(node.Config)
	if err != nil {
		t.Fatal(err)
	}
	with := func(more string, status int, want string, listeners ...string) {
		t.Helper()
		text := replaceOnce(t, string(original), "\nlisteners:\n", "\nlisteners:\n  - {"+strings.Join(listeners, "}\n  - {")+"}\n")
		if err := os.WriteFile(node.Config, []byte(text+more), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, errs, got := command(t, "reload", "--config", node.Config); got != status || !strings.Contains(out+errs, want) {
			t.Fatalf("reload with %q = %d, %q; want %d, %q", listeners, got, out+errs, status, want)
		}
	}
	extra, other, socket := testenv.ReserveAddress(t).String(), testenv.ReserveAddress(t).String(), filepath.Join(t.TempDir(), "s")
	with("", 0, "applied changes to listeners", `name: extra, address: "`+extra+`"`, "name: local, address: "+socket)
	with("", 0, "unchanged", `name: extra, address: "`+extra+`"`, "name: local, address: "+socket)
	session, err := smtp.Dial(extra)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = session.Close() }()
	content := beginData(t, session)

	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = busy.Close() }()
	with("drain_grace: 7s\n", 1, "listener busy", `name: other, address: "`+other+`"`, `name: busy, address: "`+busy.Addr().String()+`"`)
	if !answersSMTP(extra) || answersSMTP(other) {
		t.Error("a failed reload changed the listeners")
	}

	// The new address overlaps with the old one, like :25 with 127.0.0.1:25.
	host, port, _ := net.SplitHostPort(extra)
	with("drain_grace: 7s\n", 0, "listeners drain_grace",
		`name: extra, tls: require, address: "[::ffff:`+host+`]:`+port+`"`, `name: local, mode: "0600", address: `+socket)
	if err := testSubmit(extra, "a@client.example", "b@sink.example", "\r\nx\r\n"); err == nil || !strings.HasPrefix(err.Error(), "530") {
		t.Errorf("plaintext submission to the changed listener = %v, want 530", err)
	}
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket after a change of its mode: %v, %v", info, err)
	}

	with("certificates: [{name: more, cert: mx.pem, key: mx.key}]\n", 0, "restart the node to apply changes to certificates listeners",
		`name: other, tls: offer, certificate: more, address: "`+other+`"`)
	if !answersSMTP(extra) || answersSMTP(other) {
		t.Error("the listeners changed although one of them needs a restart")
	}

	with("", 0, "listeners", `name: other, address: "`+other+`"`)
	if _, err := os.Stat(socket); answersSMTP(extra) || !answersSMTP(other) || err == nil {
		t.Error("a removed listener is still open, or an added one is not")
	}
	_, _ = content.Write([]byte("X-Bench-ID: open-1\r\n\r\nx\r\n")) // Close reports an error
	if err := content.Close(); err != nil {
		t.Errorf("the message that began before the reloads: %v", err)
	}
	if err := beginData(t, session).Close(); err != nil {
		t.Errorf("the next message in that session: %v", err)
	}
}
