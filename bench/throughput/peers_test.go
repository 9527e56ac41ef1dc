package throughput

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// Every configuration template renders completely.
func TestTemplatesRenderCompletely(t *testing.T) {
	s, address, err := newPeerSettings(harness.SubjectEnv{Dir: t.TempDir(), Hop: "127.0.0.77:2626"})
	if err != nil || s.HopHost != "127.0.0.77" || s.HopPort != "2626" || s.Host+":"+s.Port != address {
		t.Fatalf("newPeerSettings = %+v, %s, %v, want the hop and listen addresses split into host and port", s, address, err)
	}
	files, err := fs.Glob(peerTemplates, "config/*")
	if err != nil || len(files) < 10 {
		t.Fatalf("Glob = %v, %v, want at least 10 templates", files, err)
	}
	for _, file := range files {
		name := filepath.Base(file)
		if strings.HasSuffix(name, ".sh") {
			continue
		}
		if err := s.write(name, name); err != nil {
			t.Error(err)
			continue
		}
		text, err := os.ReadFile(filepath.Join(s.Dir, name))
		if err != nil || len(text) == 0 || strings.Contains(string(text), "{{") || strings.Contains(string(text), "<no value>") {
			t.Errorf("%s is empty or has unfilled placeholders:\n%s\n%v", name, text, err)
		}
	}
}

// Postfix is configured to use its helpers, and they use the site's DNS server.
func TestPostfixUsesSiteHelpers(t *testing.T) {
	site, err := NewCheckedSetup(t.TempDir(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	s := peerSettings{Dir: t.TempDir(), Site: site.SubmissionSetup, Checks: site}
	for file, want := range map[string]string{
		"postfix-main.cf": ", inet:" + site.Milter + ",", "postfix-master.cf": "argv=/usr/bin/policyd-spf", "checked-resolv.conf": "nameserver 127.0.0.1\n",
		"opendkim-verify.conf": "Nameservers 127.0.0.1\n", "opendkim-keys": "out relay.bench.example:out:" + site.SigningKey() + "\n",
	} {
		if err := s.write(file, file); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(s.Dir, file))
		if err != nil || !strings.Contains(string(text), want) || strings.Contains(string(text), "<no value>") {
			t.Errorf("%s has no %q: %v\n%s", file, want, err, text)
		}
	}
}

// Postfix and the cluster get the same number of rules and the same tables.
func TestPostfixAndClusterHaveSameRules(t *testing.T) {
	site, err := NewSubmissionSetup(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	s := peerSettings{Dir: t.TempDir(), Site: site}
	if err := s.write("postfix-main.cf", "main.cf"); err != nil {
		t.Fatal(err)
	}
	postfix, err := os.ReadFile(filepath.Join(s.Dir, "main.cf"))
	if err != nil {
		t.Fatal(err)
	}
	ours := string(site.Configure([]byte("\nnets:\nlisteners:\n  - {tls: offer}\npolicy:\n  rcpt: []\nrouters: []\n")))
	if n, m := strings.Count(string(postfix), "\n  check_"), strings.Count(ours, "    - {name: r"); n != 200 || m != 200 {
		t.Errorf("Postfix has %d rules and the cluster %d, want 200 each", n, m)
	}
	tables := 0
	for _, kind := range []string{"nets", "senders", "recipients", "hosts"} {
		files, _ := filepath.Glob(filepath.Join(site.Dir, kind+"*"))
		for _, file := range files {
			tables++
			if !strings.Contains(string(postfix), ":"+file+",") || !strings.Contains(ours, "file: "+file+"}") {
				t.Errorf("table %s is not used by both configurations", file)
			}
		}
	}
	if tables != 10 || !strings.Contains(ours, "tls: require, logins: [people]") {
		t.Errorf("got %d tables, want 10 and a listener that requires TLS and logins:\n%s", tables, ours)
	}
}

func TestUnknownPeerIsRejected(t *testing.T) {
	if _, err := InstallPeer(t.Context(), t.TempDir(), "sendmail"); err == nil || !strings.Contains(err.Error(), "postfix") {
		t.Errorf("Install of an unknown MTA = %v, want an error that lists the supported ones", err)
	}
}

// A sandbox cannot be inside a directory that it overlays.
func TestSandboxUnderOverlayIsRejected(t *testing.T) {
	if _, err := openSandbox(t.Context(), "/var/tmp/rooms", "none"); err == nil {
		t.Error("openSandbox under /var succeeded, want an error")
	}
}
