package compile

import (
	"log/slog"
	"strings"
	"testing"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
)

const withZones = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {zone: "ZONE", members: {n1: 127.0.0.1:7900}, tls: {ca: x, cert: x, key: x}}
routers:
  - {name: near, if: 'rcpt.domain == "a.example"', hosts: ["192.0.2.${zone}", [192.0.2.8, 192.0.2.9]]}
  - {name: first, if: zone == "1", hosts: [192.0.2.11]}
  - {name: others, hosts: [192.0.2.12]}
`

// TestRoutersCanPreferNodeZone checks that one configuration gives each node the next hops in its own zone.
func TestRoutersCanPreferNodeZone(t *testing.T) {
	for zone, want := range map[string][2]string{"1": {"192.0.2.1:25", "192.0.2.11:25"}, "2": {"192.0.2.2:25", "192.0.2.12:25"}} {
		f := loaded(t, t.TempDir(), map[string]string{"quorumta.yaml": strings.Replace(withZones, "ZONE", zone, 1), "x": "x"})
		table, err := Routers(f, route.Options{}, opened(t, f).Tables, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for i, domain := range []string{"a.example", "b.example"} {
			d := table.Route(t.Context(), route.Request{Input: &policy.Input{Rcpt: mail.Address{Local: "x", Domain: domain}}})
			if !strings.HasPrefix(d.Target.Key, want[i]) {
				t.Errorf("in zone %s to %s: %q, want %s first", zone, domain, d.Target.Key, want[i])
			}
		}
	}
}
