package compile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
)

// TestRoutersThatReachInternalAddressesWarn covers routers whose hosts are chosen by untrusted domains.
func TestRoutersThatReachInternalAddressesWarn(t *testing.T) {
	const head = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
`
	const nets = `nets: {all: [127.0.0.0/8, "::1", 169.254.0.0/16, "fe80::/10", 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, "fc00::/7"], four: [127.0.0.0/8, 169.254.0.0/16], near: [127.0.0.0/8, "::1", 169.254.0.0/16, "fe80::/10"]}
`
	for router, want := range map[string]string{
		"mx: {}":                                                                      "will connect to loopback, link-local, private addresses",
		"mx: {}, ignore_target_hosts: [all]":                                          "",
		"mx: {}, ignore_target_hosts: [near]":                                         "", // private addresses are intended
		"mx: {}, ignore_target_hosts: [four]":                                         "will connect to loopback, link-local addresses",
		"mx: {}, if: 'rcpt.domain == \"in.corp\"'":                                    "",
		"mx: {}, if: 'rcpt.domain != \"in.corp\"'":                                    "will connect to loopback",
		"mx: {}, if: '!(rcpt.domain in lists.l)'":                                     "will connect to loopback",
		"mx: {}, if: 'rcpt.domain in lists.l'":                                        "",
		`mx: {}, if: 'rcpt.local == "rcpt.domain in"'`:                                "will connect to loopback",
		`hosts: ["${lookups.t.find(rcpt.domain, rcpt.domain)}"]`:                      "will connect to loopback",
		`hosts: ["${lookups.t.find(rcpt.domain.lowerAscii())}"]`:                      "",
		"hosts: [127.0.0.1]":                                                          "",
		`hosts: ["${rcpt.domain}/mx"]`:                                                "will connect to loopback, link-local, private addresses",
		`hosts: ["mx.${rcpt.domain}"], ignore_target_hosts: [all]`:                    "",
		`hosts: [a.example], fallback: ["[${lookups.t.find(rcpt)}${sender.domain}]"]`: "will connect to loopback",
		`hosts: ["${lookups.t.find(rcpt.domain)}"]`:                                   "",
	} {
		dir := t.TempDir()
		for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(dir, "q.yaml")
		text := head + nets + "lists: {l: [a.example]}\nlookups: [{name: t, pairs: \"a.example=b.example\"}]\nrouters:\n  - {name: r, " + router + "}\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := config.Load(path, "")
		if err != nil {
			t.Fatal(router, err)
		}
		got := strings.Join(strict.Lines(SecurityWarnings(f)), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") || got != "" && !strings.HasPrefix(got, path+":") {
			t.Errorf("%s: got %q, want %q", router, got, want)
		}
	}
}
