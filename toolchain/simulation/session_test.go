package simulation

import (
	"bufio"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
)

const sessionConfig = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: empty, cert: empty, key: empty}}
tls: {cert: empty, key: empty}
lookups: [{name: passwords, file: empty}]
logins: [{name: staff, password: lookups.passwords.get(login), senders: address}]
listeners: [{name: submission, address: ":587", tls: require, logins: [staff], limits: {message: 1MB}}]
policy: {rcpt: [{name: users, if: client.login != "", do: accept}]}
routers: [{name: inside, hosts: [192.0.2.25]}]
`

// A script meets the limits of its listener and the senders of its login, but no backend checks its password.
func TestScriptGetsTheRepliesOfANode(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"empty": "", "quorumta.yaml": sessionConfig} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, err := config.Load(filepath.Join(dir, "quorumta.yaml"), "")
	if err != nil {
		t.Fatal(err)
	}
	const ann, toBob = "Ann@corp.example", "RCPT TO:<bob@far.example>\n"
	for _, c := range []struct{ login, script, want string }{
		{ann, "MAIL FROM:<ann@corp.example>\n" + toBob + "DATA\nFrom: ann@corp.example\n\nx\n.\nQUIT\n", "  to <bob@far.example>\n"},
		{ann, "MAIL FROM:<boss@corp.example>\n" + toBob, "\n< 553 5.7.1 "},
		{ann, "MAIL FROM:<ann@corp.example> SIZE=2000000\n", "\n< 552 5.3.4 "},
		{"", "EHLO x\nAUTH PLAIN AGFubgBzZWNyZXQ=\n", "\n< 502 5.5.1 "},
	} {
		s := TestSession{File: f, Listener: &f.Listeners[0], Client: Client{Addr: netip.MustParseAddr("192.0.2.1"), TLS: true, Login: c.login}}
		var out strings.Builder
		if err := s.Run(t.Context(), bufio.NewReader(strings.NewReader(c.script)), &out); err != nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("Run() = %v, want %q in\n%s", err, c.want, &out)
		}
	}
}
