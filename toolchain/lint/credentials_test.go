package lint

import (
	"regexp"
	"strings"
	"testing"
)

const (
	plainLogin    = `user: u, password: hush`
	ispRouter     = `{name: isp, hosts: ["smtp.isp.example:587"]}`
	partnerRouter = `{name: partner, if: rcpt.domain == "p.example", hosts: [mx.p.example]}, `
)

// withLogin returns the sections for a default transport with credentials.
func withLogin(auth, routers string) string {
	return "lookups: [{name: t, pairs: a=b}]\ntransports: [{name: open, smtp: {}}, {name: smtp, smtp: {auth: [{" + auth + "}]}}]\nrouters: [" + routers + "]"
}

// leakingRouter captures the router in a finding about credentials.
var leakingRouter = regexp.MustCompile(`^router (\w+) (?:can send|does not log in to (MX))`)

func TestRoutersThatWouldLeakCredentials(t *testing.T) {
	const (
		byHost   = `user: u, password: "${lookups.t.get(site.hosts)}"`
		bySender = `user: u, password: "${lookups.t.get(sender)}"`
		table    = `{name: table, hosts: ["${lookups.t.get(sender)}"]}`
		internet = `{name: internet, if: client.tls, mx: {}}, `
	)
	dir := newDirectory(t)
	for _, c := range []struct{ auth, routers, want string }{
		{plainLogin, ispRouter, ""},
		{plainLogin, `{name: isp, hosts: [a.isp.example], fallback: [b.isp.example]}`, ""},
		{plainLogin, `{name: isp, hosts: [192.0.2.1, 192.0.2.2]}`, ""},
		{plainLogin, partnerRouter + ispRouter, "partner isp"},
		{plainLogin, `{name: off, if: "false", hosts: [mx.p.example]}, ` + ispRouter, ""},
		{plainLogin, `{name: a, if: rcpt.local == "a", hosts: [192.0.2.1]}, {name: b, hosts: [192.0.2.2]}`, "a b"},
		{plainLogin, `{name: isp, hosts: [a.co.uk, b.co.uk]}`, "isp isp"},
		{plainLogin, `{name: isp, hosts: [smtp.isp.example], fallback: [smtp.other.example]}`, "isp isp"},
		{plainLogin, `{name: isp, upstreams: [{hosts: [smtp.isp.example]}, {hosts: [smtp.other.example]}]}`, "isp isp"},
		{plainLogin, `{name: isp, upstreams: [{hosts: [smtp.isp.example]}, {hosts: [smtp.other.example], transport: open}]}`, ""},
		{plainLogin, internet + ispRouter, "internetMX"},
		{plainLogin, table, "table"},
		{plainLogin + `, if: rcpt.domain == "p.example"`, partnerRouter + ispRouter, ""},
		{plainLogin + `, if: rcpt.domain != "p.example"`, partnerRouter + ispRouter, ""},
		{`user: p, password: hush, hosts: [mx.p.example]}, {` + plainLogin, partnerRouter + ispRouter, ""},
		{plainLogin + `, hosts: [smtp.isp.example]`, partnerRouter + internet + ispRouter, ""},
		{bySender, table, ""},
		{bySender, internet + table, "internetMX"},
		{byHost + `, per_host: true`, partnerRouter + internet + ispRouter, ""},
		{byHost, partnerRouter + `{name: isp, hosts: [smtp.isp.example], fallback: [smtp.other.example]}`, "isp isp"},
		{`user: u, password: '${lookups.t.get(site.hosts + ["[smtp.isp.example]:587"])}', per_host: true`, partnerRouter + ispRouter, "partner isp"},
		{`user: u, password: '${lookups.t.get(site.hosts, "hush")}', per_host: true`, partnerRouter + ispRouter, "partner isp"},
	} {
		var got []string
		for _, x := range find(t, dir, withLogin(c.auth, c.routers)) {
			m := leakingRouter.FindStringSubmatch(strings.TrimPrefix(x.Message, x.Path+": ")) // without a file, it names its key
			if m != nil {
				got = append(got, m[1]+m[2])
			}
			if strings.Contains(x.Message, "hush") || (m != nil && x.IsDefect != (m[2] == "")) {
				t.Errorf("auth {%s} with routers %s: %v shows the password, or has the wrong severity", c.auth, c.routers, x)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("auth {%s} with routers %s: the findings name %q, want %q", c.auth, c.routers, got, c.want)
		}
	}
}

func TestChangeThatMovesCredentials(t *testing.T) {
	dir := newDirectory(t)
	previous := load(t, dir, withLogin(plainLogin, ispRouter))
	for _, c := range []struct {
		auth, routers string
		want          int
	}{
		{plainLogin, `{name: renamed, hosts: ["SMTP.isp.example:465"]}`, 0},
		{plainLogin, `{name: isp, hosts: [smtp.other.example]}`, 1},
		{plainLogin, `{name: archive, if: client.tls, hosts: [archive.isp.example]}, ` + ispRouter, 1},
		{plainLogin, partnerRouter + ispRouter, 0}, // Find reports it
		{plainLogin + ", hosts: [smtp.other.example]", `{name: isp, hosts: [smtp.other.example]}`, 0},
		{`user: other, password: hush`, `{name: isp, hosts: [smtp.other.example]}`, 0},
	} {
		if got := FindMovedCredentials(previous, load(t, dir, withLogin(c.auth, c.routers))); len(got) != c.want {
			t.Errorf("auth {%s} with routers %s: got %v, want %d defects", c.auth, c.routers, got, c.want)
		}
	}
}
