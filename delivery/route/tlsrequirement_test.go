package route

import (
	"os"
	"path/filepath"
	"testing"

	"quorumta/dns"
	"quorumta/security/tlspolicy"
)

func TestTargetDemandRecordsDomainAndDNSSECStatus(t *testing.T) {
	path := filepath.Join(t.TempDir(), "zone")
	const zone = `
$TTL 60
@               MX  10 mx
mx              A   192.0.2.1
bare            A   192.0.2.2
alias           CNAME @
srv             MX  10 mx
_smtp._tcp.srv  SRV 1 5 2525 mx
`
	if err := os.WriteFile(path, []byte(zone), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := dns.LoadSettings(dns.Options{Zones: []dns.Zone{
		{Name: "signed.example", File: path, Secure: true}, {Name: "plain.example", File: path},
	}})
	if err != nil {
		t.Fatal(err)
	}
	r, err := dns.New(s, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	on := tlspolicy.DANEOn
	dane, both := tlspolicy.Requirements{DANE: on}, tlspolicy.Requirements{DANE: on, STS: true}
	for _, c := range []struct {
		router Router
		domain string
		want   tlspolicy.Requirements
	}{
		{
			Router{MX: true, TLSRequirements: both},
			"signed.example", tlspolicy.Requirements{DANE: on, STS: true, Domain: "signed.example", Alias: "signed.example", Secure: true},
		},
		{
			Router{MX: true, TLSRequirements: both},
			"plain.example", tlspolicy.Requirements{DANE: on, STS: true, Domain: "plain.example", Alias: "plain.example"},
		},
		{
			Router{MX: true, TLSRequirements: both},
			"Alias.signed.example", tlspolicy.Requirements{DANE: on, STS: true, Domain: "alias.signed.example", Alias: "signed.example", Secure: true},
		},
		// Without an MX record, the host name cannot have been forged.
		{
			Router{MX: true, TLSRequirements: dane},
			"bare.plain.example", tlspolicy.Requirements{DANE: on, Domain: "bare.plain.example", Alias: "bare.plain.example", Secure: true},
		},
		{
			Router{MX: true, TLSRequirements: both, HostOptions: HostOptions{SRV: "smtp"}},
			"srv.plain.example", tlspolicy.Requirements{DANE: on, Domain: "srv.plain.example"},
		},
		{Router{MX: true, TLSRequirements: both}, "[192.0.2.1]", tlspolicy.Requirements{DANE: on}},
		{Router{Hosts: [][]string{{"mx.plain.example"}}, TLSRequirements: dane}, "else.example", tlspolicy.Requirements{DANE: on, Secure: true}},
		{Router{Hosts: [][]string{{"signed.example/MX"}}, TLSRequirements: dane}, "else.example", tlspolicy.Requirements{DANE: on, Secure: true}},
		// Fallback hosts count too.
		{
			Router{MX: true, TLSRequirements: dane, HostOptions: HostOptions{Fallback: []string{"mx.plain.example"}}},
			"signed.example", tlspolicy.Requirements{DANE: on, Domain: "signed.example", Alias: "signed.example", Secure: true},
		},
		{
			Router{MX: true, TLSRequirements: dane, HostOptions: HostOptions{Fallback: []string{"plain.example/mx"}}},
			"signed.example", tlspolicy.Requirements{DANE: on, Domain: "signed.example", Alias: "signed.example"},
		},
		{Router{Hosts: [][]string{{"mx.signed.example", "plain.example/MX"}}, TLSRequirements: dane}, "else.example", tlspolicy.Requirements{DANE: on}},
	} {
		c.router.Name = "r"
		table, err := New(Options{Hostname: "relay.example", Resolver: r, Routers: []Router{c.router}})
		if err != nil {
			t.Fatal(err)
		}
		d := table.Route(t.Context(), Request{Input: facts("x@" + c.domain)})
		if d.Kind != Deliver || d.Target.TLSRequirements != c.want {
			t.Errorf("%s: Route() = %s with demand %+v, want %+v", c.domain, describe(d), d.Target.TLSRequirements, c.want)
		}
	}
}
