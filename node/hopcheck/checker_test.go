package hopcheck

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cluster/health"
)

var toBob = api.DeliveryTestRequest{Address: "bob@b.example"}

func TestFailuresAreAttributedToTheirStage(t *testing.T) {
	for name, c := range map[string]struct{ settings, command, reply, want string }{
		"working":     {oneHost + loggingIn, "", "", "ok: a.example:25 recipient ok"},
		"firewall":    {oneHost, "a.example DIAL", "hang", "failed: a.example:25 connection failed"},
		"silent":      {oneHost, "a.example GREETING", "hang", "failed: a.example:25 connection failed"},
		"password":    {oneHost + loggingIn, "a.example AUTH", "535 5.7.8 Expired", "failed: a.example:25 login failed"},
		"sender":      {oneHost, "a.example MAIL", "553 5.7.1 Not yours", "failed: a.example:25 sender failed"},
		"relaying":    {oneHost, "a.example RCPT", "454 4.7.1 Relay access denied", "failed: a.example:25 recipient failed"},
		"no reply":    {oneHost, "a.example RCPT", "hang", "failed: a.example:25 recipient failed"},
		"greylisting": {oneHost, "a.example RCPT", "450 4.2.0 Greylisted, try again later", "unknown: a.example:25 recipient unknown"},
		"backup":      {twoHosts, "b.example DIAL", "hang", "failed: a.example:25 recipient ok, b.example:25 connection failed"},
		"MX":          {"routers: [{name: out, mx: {}}]", "", "", "ok: b.example/mx recipient ok"},
		"no STARTTLS": {"routers: [{name: out, hosts: [a.example], tls: verify}]", "", "", "failed: a.example:25 tls failed"},
		"no address":  {"routers: [{name: out, hosts: [typo.example]}]", "", "", "failed: typo.example:25 dns failed"},
		"no router":   {"routers: [{name: out, if: 'rcpt.local == \"ann\"', mx: {}}]", "", "", "failed: route failed"},
		"upstream": {
			"routers: [{name: out, upstreams: [{hosts: [a.example/mx]}, {hosts: [typo.example]}]}]", "", "",
			"failed: a.example:25/mx recipient ok, typo.example:25 dns failed",
		},
		"no server": {
			"transports: [{name: box, maildir: {path: '\"/absent/box\"'}}]\nrouters: [{name: out, accept: box}]",
			"", "", "unknown: transport box recipient unknown",
		},
		"signing key": {
			oneHost + `dkim: [{name: d, if: 'true', selector: '"s"', key: '"/absent/" + from.domain'}]`, "", "", "failed: a.example:25 sender failed",
		},
	} {
		withFixture(t, name, c.settings, func(f *fixture) {
			f.reply(c.command, c.reply)
			if got := f.test(toBob); got != c.want {
				f.t.Errorf("got %q, want %q", got, c.want)
			}
			f.expectCommands("DATA", 0)
		})
	}
}

func TestEnvelopeIsThatOfADelivery(t *testing.T) {
	withFixture(t, "rewrites and aliases", `
rewrites:
  - {name: renamed, if: 'address.local == "bob"', to: '"team@b.example"', in: [envelope_to]}
  - {name: account, to: '"account@corp.example"', in: [envelope_from], transports: [provider]}
transports: [{name: provider, smtp: {}}]
routers:
  - {name: team, if: 'rcpt.local == "team"', redirect: {data: '"ann@a.example, ben@b.example"'}}
  - {name: shop, if: 'client.login == "shop" && rcpt.local == "ben"', hosts: [b.example], transport: provider}
  - {name: out, hosts: [a.example]}`, func(f *fixture) {
		f.test(api.DeliveryTestRequest{Address: "bob@b.example", Login: "shop"})
		f.expectCommands("a.example MAIL FROM:<ops@corp.example>", 1)
		f.expectCommands("a.example RCPT TO:<ann@a.example>", 1)
		f.expectCommands("b.example MAIL FROM:<account@corp.example>", 1)
		f.expectCommands("b.example RCPT TO:<ben@b.example>", 1)
	})
}

func TestWhatWasNotTriedIsUnknown(t *testing.T) {
	var list []string
	for i := range 3 * maxHops {
		list = append(list, fmt.Sprintf("u%d@a.example", i))
	}
	routers := `routers: [{name: all, if: 'rcpt.local == "bob"', redirect: {data: '"` + strings.Join(list, ",") + `"'}}, {name: out, mx: {}}]`
	withFixture(t, "large list", routers, func(f *fixture) {
		if got := f.test(toBob); !strings.HasPrefix(got, "unknown:") {
			f.t.Errorf("got %q", got)
		}
		f.expectCommands("RCPT", maxHops)
	})
	withFixture(t, "other nodes", oneHost, func(f *fixture) {
		f.members = append(f.members, health.NodeStatus{Name: "w1", Witness: true})
		if got := f.test(toBob); !strings.HasPrefix(got, "ok:") {
			f.t.Errorf("with a witness: %q", got)
		}
		f.members = append(f.members, health.NodeStatus{Name: "n2"})
		if got := f.test(toBob); !strings.HasPrefix(got, "unknown:") {
			f.t.Errorf("with an older node: %q", got)
		}
	})
}

func TestMalformedRequestsAreRejected(t *testing.T) {
	withFixture(t, "all fields", oneHost, func(f *fixture) {
		const to = "bob@b.example"
		for _, q := range []api.DeliveryTestRequest{
			{}, {Address: "bob"}, {Address: to + "\r\nDATA"}, {Address: to, Sender: "ann"}, {Address: to, Client: "printer"},
			{Address: to, Login: "a\nb"}, {Address: to, Application: "a b"},
		} {
			if f.Validate(q) == nil {
				f.t.Errorf("%+v was accepted", q)
			}
		}
	})
}
