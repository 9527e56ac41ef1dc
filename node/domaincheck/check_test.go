package domaincheck

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/dns"
	"quorumta/security/spf"
	"quorumta/toolchain/compile"
)

// mistake replaces records, which are separated by newlines, and names the finding that must result.
type mistake struct{ name, remove, add, want string }

func (f *fixture) plant(m mistake) {
	lines := func(text string) []string { return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }) }
	f.Update(f, lines(m.remove), lines(m.add))
}

// spfResult returns the SPF result of mail from corp.example.
func (f *fixture) spfResult(addr string) spf.Result {
	r, err := compile.PublicResolver(f.nodes[0].settings.Load().File)
	f.check(err)
	defer r.Close()
	return spf.Check(f.Context(), r.ForClients(), spf.Query{IP: netip.MustParseAddr(addr), Domain: "corp.example"}).Result
}

// tenMistakes returns mistakes that can all be made at once.
func (f *fixture) tenMistakes() []mistake {
	return []mistake{
		{"SPF lacks a node and a pool", goodSPF, `corp.example. TXT "v=spf1 ip4:192.0.2.11 " "ip4:192.0.2.12 include:p0.example -all"`,
			"error spf 192.0.2.13 (n3), 192.0.2.20 (pool bulk/a), 2001:db8::20 (pool bulk/a)"},
		{"two SPF records", "", `n1.corp.example. TXT "v=spf1 include:p1.example ~all"`, "error spf 2 records"},
		{"no PTR", "12.2.0.192.in-addr.arpa. PTR n2.corp.example.", "", "error ptr 192.0.2.12 (n2) has no"},
		{
			"unconfirmed PTR", "20.2.0.192.in-addr.arpa. PTR bulk.corp.example.",
			"20.2.0.192.in-addr.arpa. PTR host20.isp.example.", "error ptr host20.isp.example",
		},
		{"EHLO name with an old address", "n3.corp.example. A 192.0.2.13", "n3.corp.example. A 192.0.2.99", "error ehlo n3.corp.example does not resolve"},
		{"truncated DKIM key", f.goodDKIM, strings.Split(f.goodDKIM, `" "`)[0] + `"`, "error dkim does not have our key"},
		{"two DMARC records", "", `_dmarc.corp.example. TXT "v=DMARC1; p=quarantine"`, "error dmarc 2 DMARC records"},
		{"MX host without an address", "", "corp.example. MX 20 old.corp.example.", "error mx old.corp.example"},
		{"MX host outside the MTA-STS policy", "", "corp.example. MX 30 backup.example.\nbackup.example. A 203.0.113.9", "error mta-sts backup.example"},
		{"TLSA record of an old key", f.goodTLSA, "_25._tcp.n1.corp.example. TLSA 3 1 1 " + strings.Repeat("0", 64), "error tlsa cannot deliver"},
	}
}

// One round of the printed records repairs ten simultaneous mistakes, and keeps the other senders.
func TestTenMistakesAreRepaired(t *testing.T) {
	f := newFixture(t, direct+signing+receiving)
	f.expectClean()
	var findings []string
	for _, m := range f.tenMistakes() {
		f.plant(m)
		findings = append(findings, m.want)
	}
	f.repair(f.expect(findings...))
	f.expectClean()
	if allowed, other := f.spfResult("198.51.100.0"), f.spfResult("203.0.113.1"); allowed != spf.Pass || other != spf.Fail {
		t.Errorf("SPF gives %s for the provider and %s for others", allowed, other)
	}
}

// Each mistake is found and repaired when it is the only one.
func TestEachMistakeIsRepaired(t *testing.T) {
	f := newFixture(t, direct+signing+receiving)
	for _, m := range append([]mistake{
		{"no DKIM key", f.goodDKIM, "", "error dkim not published"},
		{"a second DKIM record", "", `s1._domainkey.corp.example. TXT "v=DKIM1; p=" "\"\010"`, "error dkim other records"},
		{"no DMARC record", goodDMARC, "", "warning dmarc no DMARC record"},
		{"no MX record", goodMX, "", "error mx no MX record"},
		{"MX alias", goodSTS, "corp.example. MX 5 alias.corp.example.\nalias.corp.example. CNAME n2.corp.example.", "warning mx alias"},
		{"invalid MTA-STS record", "", `_mta-sts.corp.example. TXT "v=STSv1; id=2026-01-01"`, "error mta-sts ignore the record"},
	}, f.tenMistakes()...) {
		f.plant(m)
		f.repair(f.expect(m.want))
		if f.expectClean(); t.Failed() {
			t.Fatal("after", m.name)
		}
	}
}

// A repaired SPF record stays within the lookup limit, and allows every provider that it named.
func TestSPFOverTheLookupLimit(t *testing.T) {
	f := newFixture(t, direct+signing+receiving)
	record := "v=spf1"
	for i := range 12 {
		record += fmt.Sprintf(" include:p%d.example", i)
	}
	f.plant(mistake{remove: goodSPF, add: dns.TXTLine("corp.example", record+" ip4:192.0.2.0/24 ip6:2001:db8::/32 -all")})
	f.repair(f.expect("error spf needs 12 DNS lookups"))
	f.expectClean()
	for i := range 13 {
		if got := f.spfResult(fmt.Sprint("198.51.100.", i)); got != spf.Pass && i < 12 || got != spf.Fail && i == 12 {
			t.Errorf("SPF gives %s for provider %d", got, i)
		}
	}
}

// Names that share an SPF record through a CNAME get one replacement.
func TestSPFOfAnAlias(t *testing.T) {
	f := newFixture(t, "routers: [{name: internet, mx: {}}]\ntransports: [{name: smtp, smtp: {helo: '\"mail.corp.example\"'}}]\n"+signing)
	f.plant(mistake{remove: goodSPF, add: "mail.corp.example. CNAME corp.example."})
	f.repair(f.expect("error spf corp.example has no SPF record"))
	f.expect("ok spf 192.0.2.13", "no error spf", "no warning spf")
}

func TestAlignment(t *testing.T) {
	f := newFixture(t, smarthost+receiving+`dkim: [{name: ours, domain: '"corp.example"', selector: '"s1"', key: '"dkim.pem"'}]`)
	f.expect("ok dmarc passes for mail", "ok dmarc passes for bounces from n3.corp.example")
	f.plant(mistake{remove: goodDMARC, add: `_dmarc.corp.example. TXT "v=DMARC1; p=reject; adkim=s"`})
	f.repair(f.expect("ok dmarc passes for mail", "warning dmarc fails for bounces"))
	f.expectClean()

	f.configure(direct)
	f.expect("ok dmarc passes for bounces", "warning dkim not signed")
	f.plant(mistake{remove: `n2.corp.example. TXT "v=spf1 a -all"`})
	f.repair(f.expect("error dmarc [n2] DMARC fails for bounces", "ok dmarc passes for mail"))
	f.expect("no error dmarc")

	f.configure("routers: [{name: internet, mx: {}, errors_to: '\"bounces@p0.example\"'}]\n")
	f.expect("error dmarc fails for mail", "error spf p0.example does not allow")
}

// What a smarthost, NAT, a stopped node or a failed lookup hides is neither a pass nor an error.
func TestUnknown(t *testing.T) {
	f := newFixture(t, smarthost+signing+receiving)
	if r := f.expect("unknown setup smarthost", "unknown spf", "no ok spf", "no ok ptr", "ok dkim", "ok dmarc bounces"); r.Errors > 0 || r.Incomplete {
		t.Errorf("behind a smarthost:%s", r)
	}

	f.nodes[2].addr = parseAddr("10.0.0.13")
	f.configure(direct + signing)
	f.expect("unknown setup 10.0.0.13", "no error spf", "no ok spf 192.0.2.13", "no error ptr")
	f.configure(direct + signing + "domain_check: {nat: {10.0.0.0/8: 192.0.2.99, 10.0.0.0/24: 192.0.2.13}}")
	f.expect("ok spf 192.0.2.13 (n3)")
	f.configure(direct + signing + "domain_check: {nat: {10.0.0.13: 192.0.2.13}}")
	f.expect("no unknown setup", "ok spf 192.0.2.13 (n3)", "ok ptr 192.0.2.13")

	f.nodes[1].down = true
	f.plant(mistake{remove: goodSPF})
	r := f.expect("unknown setup [n2]", "error spf no SPF record")
	if !r.Incomplete || !slices.Equal(r.Nodes, []string{"n1", "n3"}) {
		t.Errorf("with n2 down, the report covers %v:%s", r.Nodes, r)
	}
	if f.repair(r); f.spfResult("192.0.2.12") != spf.Neutral {
		t.Errorf("the new record gives %s for the node that is down", f.spfResult("192.0.2.12"))
	}

	f.nodes[1].down = false
	failing, err := f.nodes[0].Check(t.Context(), "a.servfail.example")
	f.check(err)
	for _, x := range failing.Findings {
		if strings.Contains(x.Text, "servfail") && x.Result != "unknown" && !strings.Contains(x.Text, "not signed") || len(x.Add) > 0 || !failing.Incomplete {
			t.Errorf("with failing lookups: %+v", x)
		}
	}
}

func TestRouterOfAnApplicationIsChecked(t *testing.T) {
	const routers = "routers: [{name: internet, mx: {}}, {name: ses, hosts: [ses.example]}]\n"
	f := newFixture(t, routers+signing+receiving+"applications: [{name: a, router: ses, senders: [invoices@corp.example]}]")
	f.expect("unknown setup Router ses")
	f.configure(routers + signing + receiving + "applications: [{name: a, router: ses, senders: [other.example]}]")
	f.expect("no unknown setup")
}

// Only the pools, routers and keys that the domain's mail can use are checked.
func TestOtherDomainsSettingsAreIgnored(t *testing.T) {
	f := newFixture(t, receiving+`routers:
  - {name: inside, if: rcpt.domain == "corp.example", hosts: [exchange.corp.example]}
  - {name: theirs, if: 'sender.domain == "other.example" && client.login != ""', mx: {}, transport: theirs}
  - {name: internet, mx: {}}
pools: [{name: theirs, addresses: [{name: a, source: [203.0.113.5]}]}]
transports: [{name: theirs, smtp: {pool: '"theirs"'}}]
dkim:
  - {name: ours, if: from.domain == "corp.example", selector: '"s1"', key: '"dkim.pem"'}
  - {name: theirs, if: from.domain == "other.example", selector: '"s9"', key: '"dkim.pem"'}
`)
	f.expect("ok setup Pool theirs", "no unknown setup")
	f.expectClean()
}

func TestKeysAndCertificatesOfEachNode(t *testing.T) {
	f := newFixture(t, direct+signing)
	f.check(os.WriteFile(filepath.Join(f.nodes[2].dir, "dkim.pem"), newSigningKey(), 0o600))
	f.configure(direct + signing)
	r := f.expect("error dkim [n3] The nodes have different keys")
	if strings.Contains(r.String(), "v=DKIM1") {
		t.Errorf("a record would replace the other nodes' key:%s", r)
	}
	f.nodes[0].listener.TLS = presenting(newCertificate(t, "n1.localdomain"))
	f.expect("error mta-sts [n1]", "error tlsa [n1]", "warning mx not for that name")
	f.nodes[0].listener.TLS = nil
	f.expect("error mta-sts STARTTLS", "error tlsa STARTTLS")

	f.plant(mistake{remove: goodMX})
	if r := f.expect("error mx no MX record"); strings.Contains(r.String(), " IN MX ") {
		t.Errorf("an MX record is proposed for nodes that reject the mail:%s", r)
	}
}

func TestStagedKeys(t *testing.T) {
	const staged = `{name: new, if: from.domain == "corp.example", selector: '"s2"', key: '"dkim.pem"', staged: true}]`
	f := newFixture(t, smarthost+"dkim: ["+staged)
	f.expect("error dkim sent unsigned")
	f.configure(smarthost + receiving + strings.Replace(signing, "}]", "}, "+staged, 1))
	f.repair(f.expect("warning dkim s2._domainkey", "no error dkim"))
	f.expectClean()
	f.configure(smarthost + "dkim: [" + staged)
	f.expect("ok dmarc bounces from corp.example")
}

// The errors behind the alert remain while a node is down, and end with a complete check.
func TestErrorsRemainWhileUnknown(t *testing.T) {
	f := newFixture(t, direct+signing+receiving+"domain_check: {domains: [Corp.Example.]}")
	f.plant(mistake{remove: "12.2.0.192.in-addr.arpa. PTR n2.corp.example."})
	found := f.run()
	f.nodes[1].down = true
	f.expect("no error ptr")
	if s := f.nodes[0].latest["corp.example"]; s.errors[checkPTR] != 1 || !s.incomplete {
		t.Errorf("with n2 down, the status is %+v", s)
	}
	f.nodes[1].down = false
	f.repair(found)
	f.expectClean()
	if s := f.nodes[0].latest["corp.example"]; s.errors[checkPTR] != 0 || s.incomplete {
		t.Errorf("after the repair, the status is %+v", s)
	}
	if f.configure(direct); len(f.nodes[0].latest) > 0 {
		t.Error("a domain that is no longer configured keeps its status")
	}
}
