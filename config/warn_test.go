package config

import (
	"strings"
	"testing"

	"quorumta/config/strict"
)

// TestIgnoredTargetNetworkDoesNotWarn checks that a network used only in ignore_target_hosts may overlap the
// load balancers.
func TestIgnoredTargetNetworkDoesNotWarn(t *testing.T) {
	for condition, warned := range map[string]bool{"nets.trusted": false, "nets.private": true} {
		text := strings.NewReplacer(
			", proxy: balancers", "", "nets:  {", "nets:  {private: [10.0.0.0/8], ",
			"mx: {}", "mx: {}, ignore_target_hosts: [private]", "client.ip in nets.trusted", "client.ip in "+condition,
		).Replace(example)
		f, err := Load(writeConfig(t, text), "")
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strict.Lines(f.Warnings()), "\n"); strings.Contains(got, "nets.private") != warned {
			t.Errorf("with %s accepted, Warnings() = %q; want a warning about nets.private: %t", condition, got, warned)
		}
	}
}

func TestIgnoredPartOfAValueIsNamed(t *testing.T) {
	t.Setenv("QUOTA", "2.000")
	for setting, want := range map[string]string{
		`rates: [{name: r, messages: 1.500/1h}]`:                              `"1.500" would be read as 1;`,
		`rates: [{name: r, messages: "${env.QUOTA}/1h"}]`:                     "would be read as 2;",
		`rates: [{name: r, failures: 30% of 1.000/1h}]`:                       "would be read as 1;",
		`rates: [{name: r, bytes: 1.5GB/1h, messages: 1500/1h}]`:              "",
		`limits: {message: 1.5MB}`:                                            "",
		`dsn: {max_body: 50000.5}`:                                            "would be read as 50000;",
		`nets: {link: ["fe80::1%eth0"]}`:                                      "the zone in fe80::1%eth0 is ignored",
		`policy: {rcpt: [{name: r, do: reject, reply: 550 5.7.x No thanks}]}`: "is not an enhanced status code",
	} {
		got := warningsFor(t, setting+"\nrouters: [{name: r, mx: {}}]")
		if !strings.Contains(got, want) || strings.Contains(got, ".yaml:6:") != (want != "") {
			t.Errorf("%s: warnings %q, want %q on line 6", setting, got, want)
		}
	}
}

// minimal is a configuration without listeners, transports or routers.
const minimal = `node: n1
hostname: mx1.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: 127.0.0.1:7900}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
lookups: [{name: t, pairs: "a=b"}]
`

// warningsFor returns the warnings about the minimal configuration with more sections.
func warningsFor(t *testing.T, more string) string {
	t.Helper()
	f, err := Load(writeConfig(t, minimal+more+"\n"), "")
	if err != nil {
		t.Fatalf("%s: %v", more, err)
	}
	return strings.Join(strict.Lines(f.Warnings()), "\n")
}

func TestUnlikelyOutageWaitIsNamed(t *testing.T) {
	for wait, warned := range map[string]bool{"0s": false, "45ms": true, "45s": false, "5m": false, "45m": true} {
		if got := warningsFor(t, "outage_wait: "+wait+"\nrouters: [{name: r, mx: {}}]"); (got != "") != warned {
			t.Errorf("outage_wait: %s has the warnings %q", wait, got)
		}
	}
}
