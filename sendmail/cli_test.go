package sendmail

import (
	"bytes"
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/sendmail/submit"
	"quorumta/smtp/smtptest"
)

// host is a test environment with a client configuration and a spool directory.
type host struct {
	t                    *testing.T
	dir, socket, waiting string
}

func newHost(t *testing.T) *host {
	t.Helper()
	dir, err := os.MkdirTemp("", "client") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	h := &host{t: t, dir: dir, socket: filepath.Join(dir, "smtp"), waiting: filepath.Join(dir, "drop")}
	if err := os.Mkdir(h.waiting, 0o700); err != nil {
		t.Fatal(err)
	}
	h.configure("nodes: [" + h.socket + "]\ndrop: drop\ndomain: web1.corp.example\n")
	return h
}

func (h *host) configure(text string) {
	h.t.Helper()
	path := filepath.Join(h.dir, "client.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
	h.t.Setenv(configEnvVar, path)
}

// call runs a command line and returns its exit status and output.
func (h *host) call(line, in string) (status int, out, err string) {
	var stdout, stderr bytes.Buffer
	status = run(h.t.Context(), strings.Fields(line), &program{stdin: strings.NewReader(in), stdout: &stdout, stderr: &stderr})
	return status, stdout.String(), stderr.String()
}

const text = "Subject: x\n\ntext\n"

func TestCommandLine(t *testing.T) {
	h := newHost(t)
	node := &smtptest.FakeNode{MaxRecipients: 9}
	node.Start(t, "unix", h.socket)
	for _, x := range []struct {
		line, in string
		status   int
		out, err string
	}{
		{"/usr/sbin/sendmail -i bob@x.example", text, 0, "", ""},
		{"sendmail -i bob@x.example no@x.example", text, 0, "", ""},
		{"sendmail -i no@x.example", text, 67, "", "sendmail: <no@x.example>: 550 5.1.1 nobody has that name\n"},
		{"sendmail -i bob@", text, 67, "", "501 5.1.3"},
		{"sendmail -i -f a..b@@ bob", text, 65, "", "not a mail address"},
		{"sendmail -i", text, 64, "", "no recipients"},
		{"sendmail -Z bob", text, 64, "", "unknown option -Z"},
		{"quorumta-client sendmail -v bob@x.example", text, 0, "1 recipients accepted", ""},
		{"quorumta-client", "", 64, "", "usage"},
		{"quorumta-client version", "", 0, "quorumta-client ", ""},
		{"newaliases", "", 0, "", ""},
		{"exim -N bob", text, 0, "", "delivery bypassed by -N option\n"},
		{"sendmail -bv bob@x.example", "", 0, "bob@x.example is accepted\n", ""},
		{"sendmail -bv bob no later", "", 2, "no is rejected: 550 5.1.1 nobody has that name\nlater cannot be verified now", "some addresses"},
		{"sendmail -bs", "EHLO x\r\nMAIL FROM:<a@x>\r\nRCPT TO:<c@x.example>\r\nDATA\r\nSubject: x\r\n\r\n..\r\n.\r\nQUIT\r\n", 0, "\r\n221 ", ""},
	} {
		status, out, response := h.call(x.line, x.in)
		if status != x.status || !strings.Contains(out, x.out) || !strings.Contains(response, x.err) ||
			x.out == "" && out != "" || x.err == "" && response != "" {
			t.Errorf("%s: exit %d, stdout %q, stderr %q; want %d, %q, %q", x.line, status, out, response, x.status, x.out, x.err)
		}
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range node.Messages() {
		got = append(got, strings.Fields(m.From)[0]+strings.Join(m.To, ","))
	}
	want := strings.ReplaceAll("<ME><bob@x.example> <ME><bob@x.example> <><ME> <ME><bob@x.example> <a@x><c@x.example>", "ME", me.Username)
	if s := strings.Join(got, " "); s != want {
		t.Errorf("arrived: %s, want %s", s, want)
	}
}

// sendmail succeeds and spools the mail while no node accepts it. If spooling fails too, the caller gets an
// error.
func TestMailIsSpooledWithoutNode(t *testing.T) {
	h := newHost(t)
	for range 2 {
		if status, out, response := h.call("sendmail -i bob", text); status != 0 || out+response != "" {
			t.Fatalf("sendmail without a node: exit %d, stdout %q, stderr %q; want silent success", status, out, response)
		}
		node := &smtptest.FakeNode{MaxRecipients: 9, Reply: "451 4.3.0 no majority"}
		_, end := node.Start(t, "unix", h.socket)
		defer end()
		if status, _, response := h.call("sendmail -i bob later", text); status != 0 {
			t.Fatalf("sendmail with a deferring node: exit %d, stderr %q; want success", status, response)
		}
		end()
	}
	names, err := submit.DropDir(h.waiting).Names()
	if err != nil || len(names) != 4 {
		t.Errorf("spool = %v, %v; want 4 messages", names, err)
	}
	if status, out, _ := h.call("sendmail -bs", "QUIT\r\n"); status != 75 || !strings.HasPrefix(out, "421 ") {
		t.Errorf("sendmail -bs: exit %d, stdout %q; want 75 and a 421 reply", status, out)
	}
	if status, _, _ := h.call("sendmail -bv bob", ""); status != 1 {
		t.Errorf("sendmail -bv: exit %d, want 1", status)
	}
	h.configure("nodes: [" + h.socket + "]\ndrop: none\n")
	if status, _, response := h.call("sendmail -i bob", text); status != 75 || !strings.Contains(response, "spooling it on this host also failed") {
		t.Errorf("sendmail without a spool directory: exit %d, stderr %q; want 75 and a spooling error", status, response)
	}
}

func TestInvalidConfigIsReported(t *testing.T) {
	h := newHost(t)
	for text, want := range map[string]string{
		"node: x\n":                         `client.yaml:1:1: unknown key "node"; valid keys: nodes, domain, drop, queue, admin, tls, ca`,
		"nodes: x\n":                        "client.yaml:1:8: expected a list",
		"nodes: [x\n":                       "invalid YAML",
		"drop: x\ntls: may\n":               "client.yaml:2:6: may is not a valid TLS mode; use off, try, require or verify",
		"domain: \"a b\"\n":                 "client.yaml:1:10: a b is not a valid domain name",
		"tls: verify\nca: x\nnodes: [n1]\n": "no such file",
	} {
		h.configure(text)
		if status, _, response := h.call("sendmail -i bob", text); status != 78 || !strings.Contains(response, want) {
			t.Errorf("configuration %q: exit %d, stderr %q; want 78 and %q", text, status, response, want)
		}
	}
	t.Setenv(configEnvVar, filepath.Join(h.dir, "none"))
	if status, _, response := h.call("sendmail -i bob", text); status != 78 || !strings.Contains(response, "no such file") {
		t.Errorf("missing configuration: exit %d, stderr %q; want 78 and no such file", status, response)
	}
}

func TestCAImpliesVerification(t *testing.T) {
	h := newHost(t)
	for text, want := range map[string]string{"ca: x\n": "verify", "ca: x\ntls: try\n": "try", "drop: x\n": ""} {
		h.configure(text)
		c, err := readConfig()
		if err != nil {
			t.Fatal(err)
		}
		if c.TLS != want {
			t.Errorf("configuration %q: the TLS level is %q, want %q", text, c.TLS, want)
		}
	}
}

// Anyone who can change the configuration could make the caller write mail to any directory.
func TestConfigWritableByOthersIsRejected(t *testing.T) {
	testenv.RequireRoot(t, "gives files to another account")
	h := newHost(t)
	path := os.Getenv(configEnvVar)
	link := filepath.Join(h.dir, "link")
	refused := func(change, want string) {
		t.Helper()
		if status, _, err := h.call("sendmail bob", text); status != int(exitConfig) || !strings.Contains(err, want) {
			t.Errorf("%s: exit %d, stderr %s; want a configuration error with %q", change, status, err, want)
		}
		if left, err := os.ReadDir(h.waiting); len(left) != 0 || err != nil {
			t.Errorf("%s: %d files were spooled (error %v), want none", change, len(left), err)
		}
	}
	if err := errors.Join(os.Symlink(path, link), os.Lchown(link, 2003, 2003)); err != nil {
		t.Fatal(err)
	}
	t.Setenv(configEnvVar, link)
	refused("a link of another account", "chown root")
	t.Setenv(configEnvVar, path)
	if err := os.Chmod(path, 0o666); err != nil {
		t.Fatal(err)
	}
	refused("a file that all may change", "chmod o-w")
	if err := errors.Join(os.Chmod(path, 0o644), os.Chown(path, 2003, 2003)); err != nil {
		t.Fatal(err)
	}
	refused("a file of another account", "chown root")
	if err := os.Chown(path, 0, 2003); err != nil {
		t.Fatal(err)
	}
	if status, _, err := h.call("sendmail bob", text); status != 0 {
		t.Errorf("file owned by root: exit %d, want 0: %s", status, err)
	}
}

// A chown of the node's directory includes the packaged client.yaml. That file has no settings and must not
// stop the host's mail.
func TestConfigWithoutSettingsMayHaveAnyOwner(t *testing.T) {
	testenv.RequireRoot(t, "gives files to another account")
	packaged, err := os.ReadFile("../deploy/client.yaml")
	if err != nil {
		t.Fatal(err)
	}
	h := newHost(t)
	for more, valid := range map[string]bool{"": true, "  drop: /etc/cron.d\n": false} {
		h.configure(string(packaged) + more)
		if err := os.Chown(os.Getenv(configEnvVar), 2003, 2003); err != nil {
			t.Fatal(err)
		}
		if c, err := readConfig(); valid != (err == nil) || valid && c.Nodes[0] != submitSocket {
			t.Errorf("readConfig() with %q appended = %+v, %v; want success = %t", more, c, err, valid)
		}
	}
}

// On a host with a node, the node's configuration is enough to find the socket.
func TestSocketIsReadFromNodeConfiguration(t *testing.T) {
	h := newHost(t)
	h.configure("drop: drop\ndomain: web1.corp.example\n")
	path := filepath.Join(h.dir, "quorumta.yaml")
	t.Setenv(nodeConfigEnvVar, path)
	for text, want := range map[string]int{
		"listeners: [{name: mx, address: \":25\"}, {name: local, address: smtp, submission: {}}]\n":   78, // without a slash, the address is not a socket path
		"listeners: [{name: mx, address: \":25\"}, {name: local, address: ./smtp, submission: {}}]\n": 0,
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		node := &smtptest.FakeNode{MaxRecipients: 9}
		if want == 0 {
			node.Start(t, "unix", h.socket)
		}
		if status, out, errs := h.call("sendmail -i bob@example.com", text); status != want {
			t.Errorf("status %d, want %d: %s%s", status, want, out, errs)
		}
	}
}

// All remote nodes are tried, and unqualified addresses get the domain.
func TestAllRemoteNodesAreTried(t *testing.T) {
	h := newHost(t)
	node := &smtptest.FakeNode{MaxRecipients: 9}
	address, _ := node.Start(t, "tcp", "127.0.0.1:0")
	dead := testenv.ReserveAddress(t).String()
	h.configure("nodes: [" + dead + ", \"" + address + "\"]\ndomain: web1.corp.example\ndrop: drop\n")
	for range 8 {
		if status, _, response := h.call("sendmail -i -f ann bob", text); status != 0 {
			t.Fatalf("sendmail: exit %d, stderr %q; want success", status, response)
		}
	}
	if all := node.Messages(); len(all) != 8 || !strings.Contains(all[0].Text, "From: ann@web1.corp.example\n") {
		t.Errorf("the node received %+v, want 8 messages from ann@web1.corp.example", all)
	}
}
