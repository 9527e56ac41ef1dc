package certs

import (
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/config/value"
	"quorumta/internal/testenv"
	"quorumta/node/certs/acmetest"
	"quorumta/node/pki"
)

// updateScript is a command for dns-01 that sends updates with dnspython.
const updateScript = `
import sys, dns.query, dns.tsigkeyring, dns.update
host, port, secret, action, name, text = sys.argv[1:]
update = dns.update.Update("corp.example", keyring=dns.tsigkeyring.from_text({"relay": secret}), keyalgorithm="hmac-sha256")
if action == "present":
    update.add(name, 60, "TXT", '"%s"' % text)
elif action == "cleanup":
    update.delete(name, "TXT", '"%s"' % text)
sys.exit(dns.query.tcp(update, host, port=int(port)).rcode())
`

func TestDNSChallenges(t *testing.T) {
	python := testenv.RequirePython(t, "python3-dnspython", "dns.update")
	ns := acmetest.StartNameServer(t)
	ca := acmetest.StartWith(t, ns.Address)
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	wanted := &value.ACME{Directory: ca.DirectoryURL, CA: ca.RootsFile}
	client, err := newClient(wanted, key)
	if err == nil {
		err = registerAccount(t.Context(), client, wanted)
	}
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(ns.Address)
	script := []string{python, "-c", updateScript, host, port, ns.Secret}
	wrongKey := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(wrongKey, []byte("relay:"+strings.Repeat("A", 44)), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		settings value.ACMEDNS
		names    []string
		problem  string
	}{
		{
			value.ACMEDNS{Server: ns.Address, KeyFile: ns.KeyFile, Check: []string{ns.Address}},
			[]string{"mx.corp.example", "*.mx.corp.example", "aliased.corp.example"}, "",
		},
		{
			value.ACMEDNS{Server: ns.Address, KeyFile: ns.KeyFile},
			[]string{"*.hosted.corp.example", "a.b.hosted.corp.example", "mx.site.corp.example", "same.site.corp.example"}, "",
		},
		{value.ACMEDNS{Command: script}, []string{"command.corp.example"}, ""},
		{value.ACMEDNS{Command: script, Alias: "delegated.corp.example"}, []string{"*.aliased.corp.example"}, ""},
		{value.ACMEDNS{Server: ns.Address, KeyFile: wrongKey}, []string{"a.corp.example"}, "rejected the key relay. with BADSIG"},
		{
			value.ACMEDNS{Server: ns.Address, KeyFile: ns.KeyFile}, []string{"b.corp.example", "mx.else.example"},
			"has no zone for _acme-challenge.mx.else.example",
		},
		{value.ACMEDNS{Command: []string{"/bin/false"}}, []string{"c.corp.example"}, "/bin/false present: exit status 1"},
		{value.ACMEDNS{Command: []string{"/bin/true"}}, []string{"d.corp.example"}, "cannot complete the ACME dns-01 challenge for d.corp.example"},
	} {
		o := order{client: client, challengeType: dns01, dns: dnsPublisher{Settings: &x.settings, Start: (*exec.Cmd).Start, Log: slog.New(slog.DiscardHandler)}}
		text, err := o.obtainCertificate(t.Context(), x.names)
		if x.problem != "" {
			if err == nil || !strings.Contains(err.Error(), x.problem) {
				t.Errorf("obtainCertificate(%q) = %v, want an error with %q", x.names, err, x.problem)
			}
			continue
		}
		pair, parseErr := tls.X509KeyPair(text, text)
		if err != nil || parseErr != nil || len(pair.Leaf.DNSNames) != len(x.names) {
			t.Fatalf("obtainCertificate(%q): %v, %v; want a certificate for all names", x.names, err, parseErr)
		}
		// The CA verifies our signature on a replacement order.
		o.replaces = certificateID(pair.Leaf)
		if placed, err := o.placeReplacement(t.Context(), x.names); err != nil || len(placed.AuthzURLs) != len(x.names) {
			t.Errorf("placeReplacement(%q) = %+v, %v", x.names, placed, err)
		}
	}
	var left []string
	for _, name := range []string{"_acme-challenge.mx", "_acme-challenge.command", "_acme-challenge.b", "delegated", "_acme-challenge.hosted", "ns"} {
		left = append(left, ns.TXT(name)...)
	}
	if !slices.Equal(left, []string{"other"}) {
		t.Errorf("the TXT records %q remain, want only the one that was there before", left)
	}
}
