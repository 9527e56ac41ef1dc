package policy

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/mail"
)

func testEnv(t testing.TB) *Env {
	t.Helper()
	env, err := NewEnv(
		map[string][]netip.Prefix{
			"trusted":   prefixes("127.0.0.0/8", "::1/128", "10.20.0.0/16", "10.20.30.0/24", "2001:db8::/32"),
			"balancers": prefixes("10.0.0.250/32"),
		},
		map[string][]string{
			"ours": {"corp.example", "Example.COM", "*.sub.example", ".dot.example", "münchen.example"},
			"vip":  {"boss@corp.example"},
		})
	if err != nil {
		t.Fatal(err)
	}
	return env
}

func prefixes(texts ...string) []netip.Prefix {
	var out []netip.Prefix
	for _, s := range texts {
		out = append(out, netip.MustParsePrefix(s))
	}
	return out
}

func testFacts() *Input {
	return &Input{
		ClientIP:   netip.MustParseAddr("10.20.30.40"),
		ClientName: "app1.corp.example",
		Helo:       "app1",
		Login:      "robot",
		TLS:        true,
		Listener:   "mx",
		Sender:     mail.Address{Local: "boss", Domain: "corp.example"},
		Rcpt:       mail.Address{Local: "Info", Domain: "example.com"},
		Size:       5000,
		Recipients: 3,
	}
}

func TestConditions(t *testing.T) {
	env := testEnv(t)
	tests := []struct {
		expr string
		want bool
	}{
		{``, true},
		{"sender.local\u00a0==\u202f'boss' &&\u00a0client.ip in nets.trusted", true},
		{"'a\u00a0b' == 'a b'", false},
		{`  `, true},
		{`client.ip in nets.trusted`, true},
		{`client.ip in nets.balancers`, false},
		{`!(client.ip in nets.balancers) && client.tls`, true},
		{`ip("::1") in nets.trusted && ip("2001:db8:1::2") in nets.trusted`, true},
		{`ip("10.21.0.0") in nets.trusted`, false},
		{`cidr("10.0.0.0/8").containsIP(client.ip)`, true},
		{`client.ip == ip("10.20.30.40")`, true},
		{`string(client.ip).startsWith("10.20.")`, true},
		{`client.ip.family() == 4`, true},
		{`ip.isCanonical("2001:db8::1")`, true},
		{`rcpt.domain in lists.ours`, true},
		{`"EXAMPLE.com" in lists.ours`, true},
		{`"a.b.sub.example" in lists.ours`, true},
		{`"sub.example" in lists.ours`, false},
		{`"x.dot.example" in lists.ours`, true},
		{`"dot.example" in lists.ours`, false},
		{`"xn--mnchen-3ya.example" in lists.ours && "münchen.example" in lists.ours`, true},
		{`"notexample.com" in lists.ours`, false},
		{`sender.address in lists.vip`, true},
		{`rcpt.local == "Info" && rcpt.address == "Info@example.com"`, true},
		{`sender.local.lowerAscii().contains("oss")`, true},
		{`client.helo == "app1" && client.name.endsWith(".corp.example")`, true},
		{`client.login != "" && client.listener == "mx"`, true},
		{`message.size > 4000 && message.recipients == 3`, true},
		{`["a", "b"].exists(x, x + "obot" == client.login)`, false},
		{`["r", "b"].exists(sender, sender + "obot" == client.login)`, true},
		{`type(client.helo) == string`, true},
		{`rcpt.domain.matches("^(.+\\.)?example\\.com$")`, true},
		{`size(sender.local) == 4 ? true : false`, true},
	}
	for _, test := range tests {
		c, err := env.Condition(test.expr)
		if err != nil {
			t.Errorf("Condition(%s): %v", test.expr, err)
			continue
		}
		got, err := c.Eval(testFacts())
		if err != nil || got != test.want {
			t.Errorf("%s: got %v, %v; want %v", test.expr, got, err, test.want)
		}
	}
}

func TestCompileErrorsHavePositions(t *testing.T) {
	env := testEnv(t)
	tests := []struct{ expr, want string }{
		{`client.pi in nets.trusted`, `1:1: unknown name client.pi; did you mean client.ip?`},
		{`client.ip in nets.trustet`, `1:14: unknown name nets.trustet; did you mean nets.trusted?`},
		{"client.tls &&\n  rcpt.dmain in lists.ours", `2:3: unknown name rcpt.dmain; did you mean rcpt.domain?`},
		{`message.headline == "x"`, `1:1: unknown name message.headline; message has only: size, recipients`},
		{`recipient == "x"`, `1:1: unknown name recipient; did you mean rcpt?`},
		{`a.b && rcpt.x`, "1:1: unknown name a.b; if you meant a string, quote it: \"a.b\"\n" +
			"1:8: unknown name rcpt.x; rcpt has only: local, domain, address"},
		{`sender.domain`, `1:1: the expression returns a string, but a boolean is required`},
		{`client.ip == "10.0.0.1"`, `1:11: "==" cannot be applied to an IP address and a string; convert the string with ip("…")`},
		{`message.size > "x"`, `1:14: ">" cannot be applied to an integer and a string; write the number without quotes`},
		{`rcpt.domain in nets.trusted`, `1:13: "in" cannot be applied to a string and a named network; a network contains IP addresses, such as client.ip`},
		{`client.tls = true`, `1:12: use == to test for equality`},
		{`client.ip in ["10.0.0.1"]`, `write client.ip in nets.NAME`},
		{`client`, `unknown name client; client has only: ip, name`},
		{`client.ip in`, `1:13: `},
		{`ip("10.0.0.300") in nets.trusted`, `10.0.0.300`},
		{`rcpt.domain.matches("(")`, `1:`},
	}
	for _, test := range tests {
		_, err := env.Condition(test.expr)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got\n%v\nwant\n%s", test.expr, err, test.want)
		}
	}
}

func TestFromRequiresItsGroupAndIsReadOnDemand(t *testing.T) {
	env := testEnv(t)
	if _, err := env.Condition(`from.domain == "x"`); err == nil || !strings.Contains(err.Error(), "it comes from the From header") {
		t.Errorf("Condition() without the group from: error = %v, want it to be unavailable", err)
	}
	c, err := env.Condition(`message.report || sender.domain == "x" && from.domain in lists.ours`, "sender", "message", "from")
	if err != nil {
		t.Fatal(err)
	}
	completed := 0
	f := &Input{Sender: mail.Address{Local: "a", Domain: "x"}, Author: func() mail.Address {
		completed++
		return mail.Address{Local: "b", Domain: "corp.example"}
	}}
	if ok, err := c.Eval(f); !ok || err != nil || completed != 1 {
		t.Errorf("Eval() = %v, %v after %d reads of From; want true after 1", ok, err, completed)
	}
	f.Sender.Domain = "y"
	if ok, _ := c.Eval(f); ok || completed != 1 {
		t.Errorf("Eval() = %v after %d reads of From; want false without a second read", ok, completed)
	}
	f.IsDSN, f.Author = true, nil
	if ok, _ := c.Eval(f); !ok {
		t.Error("Eval() = false for a DSN, want true")
	}
}

func TestGroupsRestrictVariables(t *testing.T) {
	env := testEnv(t)
	if _, err := env.Condition(`sender.domain in lists.ours && rcpt.local == "x"`, "sender", "rcpt"); err != nil {
		t.Error(err)
	}
	_, err := env.Condition(`client.tls && rcpt.local == "x"`, "sender", "rcpt")
	if want := "1:1: client.tls is not available here; you can use only sender, rcpt, nets and lists; it is available in policy rules, routers, transports and rewrites"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// A run-time failure must not look like false.
func TestRunTimeFailureIsAnError(t *testing.T) {
	env := testEnv(t)
	for _, expr := range []string{
		`int(client.helo) == 1`,
		`ip(client.helo) in nets.trusted`,
		`[1, 2][message.recipients] == 1`,
		`[1,2,3,4,5,6,7,8].all(a, [1,2,3,4,5,6,7,8].all(b, [1,2,3,4,5,6,7,8].all(c, [1,2,3,4,5,6,7,8].all(d,
			[1,2,3,4,5,6,7,8].all(e, [1,2,3,4,5,6,7,8].all(f, [1,2,3,4,5,6,7,8].all(g, a+b+c+d+e+f+g > 0)))))))`,
	} {
		c, err := env.Condition(expr)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.Eval(testFacts()); err == nil {
			t.Errorf("%s: got %v, want an error", expr, got)
		}
	}
}

func TestInvalidNamesAreRejected(t *testing.T) {
	for _, name := range []string{"1st", "has space", "", "in", "true", "a.b"} {
		if _, err := NewEnv(map[string][]netip.Prefix{name: nil}, nil); err == nil {
			t.Errorf("NewEnv() accepted the network name %q, want an error", name)
		}
		if _, err := NewEnv(nil, map[string][]string{name: nil}); err == nil {
			t.Errorf("NewEnv() accepted the list name %q, want an error", name)
		}
	}
}

func TestIn(t *testing.T) {
	env := testEnv(t)
	for addr, want := range map[string]bool{
		"127.0.0.1": true, "::ffff:127.0.0.1": true, "::1": true, "::2": false,
		"10.20.0.0": true, "10.20.255.255": true, "10.19.255.255": false, "10.21.0.0": false,
		"10.20.40.1": true, "2001:db8:ffff::1": true, "2001:db9::": false, "0.0.0.0": false,
	} {
		if got := env.InNetwork(netip.MustParseAddr(addr), "trusted"); got != want {
			t.Errorf("In(%s): got %v, want %v", addr, got, want)
		}
	}
	if env.InNetwork(netip.Addr{}, "trusted") || env.InNetwork(netip.MustParseAddr("::1"), "unknown") {
		t.Error("In() = true for an invalid address or an unknown network, want false")
	}
}

func TestMessageCondition(t *testing.T) {
	env := testEnv(t)
	facts := &MessageInput{
		Sender:     mail.Address{Local: "boss", Domain: "corp.example"},
		Recipients: []mail.Address{{Local: "a", Domain: "x.example"}, {Local: "b", Domain: "x.example"}},
		Size:       10_000, Age: 5 * time.Hour, State: "deferred", Attempts: 4, Subject: "Invoice 7",
	}
	for expr, want := range map[string]bool{
		``: true,
		`sender == "boss@corp.example" && sender.domain in lists.ours`:    true,
		`"x.example" in domains && size(domains) == 1`:                    true,
		`recipients.exists(r, r.startsWith("b@"))`:                        true,
		`age > duration("4h") && tries >= 4 && state == "deferred"`:       true,
		`subject.lowerAscii().contains("invoice") && size > 10000`:        false,
		`domains.all(d, d in lists.ours)`:                                 false,
		`recipients.filter(r, r.endsWith("@x.example")).size() > size/10`: false,
	} {
		c, err := env.MessageCondition(expr)
		if err != nil {
			t.Errorf("MessageCondition(%s): %v", expr, err)
			continue
		}
		if got, err := c.Eval(facts); err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %v", expr, got, err, want)
		}
	}
	if _, err := env.MessageCondition(`client.ip in nets.trusted`); err == nil || !strings.Contains(err.Error(), "unknown name client.ip") {
		t.Errorf("got %v, want client.ip to be unknown", err)
	}
}

func TestConcurrentEval(t *testing.T) {
	env := testEnv(t)
	c := condition(t, env, `client.ip in nets.trusted && rcpt.domain in lists.ours && sender.local.size() == message.size`)
	var group sync.WaitGroup
	for i := range 8 {
		group.Go(func() {
			for n := range 500 {
				f := testFacts()
				f.Sender.Local, f.Size = strings.Repeat("x", n%7), int64(i)
				if got, err := c.Eval(f); err != nil || got != (n%7 == i) {
					t.Errorf("Eval() = %v, %v; want %v", got, err, n%7 == i)
					return
				}
			}
		})
	}
	group.Wait()
}

func TestCommonConditionsAreNotMetered(t *testing.T) {
	env := testEnv(t)
	for _, expr := range []string{
		`client.ip in nets.trusted`, `rcpt.domain in lists.ours`,
		`client.login != "" && sender.domain.endsWith(".example") || rcpt.address.matches("^abuse@.*")`,
	} {
		checked, issues := env.conditions.env.Compile(expr)
		if issues.Err() != nil {
			t.Fatal(issues.Err())
		}
		if !env.conditions.isCheap(checked) {
			t.Errorf("isCheap(%s) = false, want true", expr)
		}
	}
}

func condition(t testing.TB, env *Env, expr string) *Condition {
	t.Helper()
	c, err := env.Condition(expr)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func FuzzCondition(f *testing.F) {
	env := testEnv(f)
	f.Add(`client.ip in nets.trusted && rcpt.domain in lists.ours`)
	f.Add(`["a"].map(x, x + sender.local).exists(y, y.matches("(a*)*"))`)
	f.Add(`client.{a: 1}.b ? .client.ip : [1].all(client, client.ip)`)
	f.Fuzz(func(t *testing.T, expr string) {
		c, err := env.Condition(expr)
		if err != nil {
			if _, ok := err.(CompileErrors); !ok || err.Error() == "" {
				t.Fatalf("Condition() error = %T %v, want a non-empty Faults", err, err)
			}
			return
		}
		start := time.Now()
		_, _ = c.Eval(testFacts())
		if elapsed := time.Since(start); elapsed > 2*time.Second {
			t.Fatalf("Eval() took %v, want at most 2s", elapsed)
		}
	})
}

func BenchmarkEval(b *testing.B) {
	domains := make([]string, 1000)
	for i := range domains {
		domains[i] = fmt.Sprintf("partner%d.example", i)
	}
	env, err := NewEnv(
		map[string][]netip.Prefix{"trusted": prefixes("127.0.0.0/8", "::1/128", "10.20.0.0/16")},
		map[string][]string{"partners": append(domains, "example.com")})
	if err != nil {
		b.Fatal(err)
	}
	facts := testFacts()
	for _, bench := range []struct{ name, expr string }{
		{"net", `client.ip in nets.trusted`},
		{"list", `rcpt.domain in lists.partners`},
		{"both", `!(client.ip in nets.trusted) || rcpt.domain in lists.partners && message.recipients < 50`},
		{"metered", `["a","b"].map(x, x + x).exists(y, [1,2,3].exists(z, y.contains("c") && z > message.size))`},
	} {
		b.Run(bench.name, func(b *testing.B) {
			c := condition(b, env, bench.expr)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.Eval(facts); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// Conditions on a destination cannot use message variables.
func TestSiteConditions(t *testing.T) {
	env, err := NewEnv(nil, map[string][]string{"big": {"big.example"}})
	if err != nil {
		t.Fatal(err)
	}
	f := &SiteInput{Key: "mx/mx1.big.example", Hosts: []string{"mx1.big.example", "mx2.big.example"}, Router: "internet", Domain: "big.example"}
	for expr, want := range map[string]bool{
		"": true,
		`site.hosts.exists(h, h.endsWith(".big.example"))`: true,
		`"mx3.big.example" in site.hosts`:                  false,
		`router == "internet" && rcpt.domain in lists.big`: true,
		`site.key == "mx/mx1.big.example"`:                 true,
	} {
		c, err := env.SiteCondition(expr)
		if err != nil {
			t.Errorf("SiteCondition(%s): %v", expr, err)
			continue
		}
		if got, err := c.Eval(f); err != nil || got != want {
			t.Errorf("%s: Eval() = %v, %v; want %v", expr, got, err, want)
		}
	}
	if _, err := env.SiteCondition("sender.domain == 'x'"); err == nil {
		t.Error("SiteCondition() accepted sender.domain, want an error")
	}
}

func TestListsByName(t *testing.T) {
	env := testEnv(t)
	if !env.InList("a.sub.example", "ours") || env.InList("sub.example", "ours") || env.InList("corp.example", "none") {
		t.Error("Lists() is wrong, want a match only for a.sub.example in ours")
	}
}
