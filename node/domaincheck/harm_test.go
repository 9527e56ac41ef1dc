package domaincheck

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"quorumta/dns"
	"quorumta/security/dkim"
	"quorumta/security/dmarc"
	"quorumta/security/spf"
	"quorumta/toolchain/compile"
)

var generatedZones = flag.Int("zones", 50, "number of zones that TestAdviceHarmsNoOtherSender generates")

// otherServers lists the addresses of a company's other servers: a provider, the web site, the mailbox server, a
// sender that no record mentions, and one behind the same NAT gateway as the nodes.
var otherServers = []string{"198.51.100.0", "203.0.113.80", "203.0.113.25", "203.0.113.99", "GATEWAY"}

// company is a generated domain with the settings of its nodes.
type company struct {
	apex, domain, gateway, settings string
	public                          []string
	// internal holds the records that the nodes see instead, if any.
	internal []string
	// hosts lists the names that belong to its other servers.
	hosts []string
}

// generateCompany composes a company. Its names and its gateway differ for each seed, so that all fit in one server.
func generateCompany(seed int, otherKey string) company {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	one := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	c := company{apex: fmt.Sprintf("c%d.example", seed), gateway: fmt.Sprintf("198.18.%d.%d", seed/256, seed%256)}
	c.domain = one("", "", "news.") + c.apex
	expand := strings.NewReplacer("@", c.apex, "DOMAIN", c.domain, "GATEWAY", c.gateway,
		"REVERSE", dns.ReverseName(parseAddr(c.gateway)), "KEY", otherKey).Replace
	lines := func(parts ...string) []string {
		return strings.FieldsFunc(expand(strings.Join(parts, "|")), func(r rune) bool { return r == '|' })
	}
	policy := func() string {
		return `"v=spf1 ` + one("", "a ", "mx ", "ip4:GATEWAY ") +
			one("", "include:p0.example ", "include:p0.example include:gone.example ") + one("-all", "~all", "-all include:p1.example") + `"`
	}
	c.public = lines(`@. A 203.0.113.80|@. TXT "site-verification=1"|mail.@. A 203.0.113.25|office.@. A GATEWAY|web.hoster-@. A 203.0.113.80`,
		one("", "@. MX 10 mail.@.", "@. MX 10 mail.@.|@. MX 20 gone.hoster-@.", "@. MX 10 in.@.|in.@. CNAME mail.@."),
		one("", "@. TXT "+policy(), "@. TXT "+policy(), "@. TXT "+policy()+"|@. TXT "+policy()),
		one("", "", "*.@. CNAME @.", "*.@. CNAME web.hoster-@.", "*.@. A 203.0.113.80|*.@. MX 10 mail.@.", "*.@. A 203.0.113.80|*.@. TXT "+policy()),
		one("", "", `_dmarc.@. TXT "v=DMARC1; p=reject; adkim=s"`,
			`_dmarc.@. TXT "v=DMARC1; p=reject"|_dmarc.@. TXT "v=DMARC1; p=quarantine"`, `_dmarc.@. TXT "v=DMARC1; p=rejct; sp=reject"`),
		one("", "", "", `s1._domainkey.DOMAIN. TXT "KEY"`, `s1._domainkey.DOMAIN. CNAME key.hoster-@.|key.hoster-@. TXT "KEY"`,
			`s1._domainkey.DOMAIN. TXT "ticket=7"`, `s2._domainkey.DOMAIN. TXT "KEY"`),
		one("", "REVERSE. PTR office.@.", "REVERSE. PTR dynamic.hoster-@."),
		one("", "www.@. CNAME @."))
	c.internal = lines(one("", "", "", "", "", "", "", "@. A 10.0.0.5",
		"_ldap._tcp.dc._msdcs.@. SRV 0 0 389 dc.@.", "DOMAIN. MX 10 exchange.@.|exchange.@. A 192.168.0.5"))
	c.hosts = lines("@|DOMAIN|mail.@|office.@|shop.@|shop.DOMAIN|web.hoster-@")
	c.settings = expand(`routers: [{name: internet, mx: {}}]
transports: [{name: smtp, smtp: {helo: '"` + one("relay.@", "relay.@", "relay.shop.@", "mail.@", "www.@", "DOMAIN") + `"'}}]
domain_check: {nat: {192.0.2.0/24: GATEWAY}}
dkim: [{name: ours, if: 'from.domain == "DOMAIN"', selector: '"s1"', key: '"dkim.pem"'}]
` + one("", `policy: {rcpt: [{name: ours, if: 'rcpt.domain == "DOMAIN"', do: accept}]}`))
	return c
}

// whatWorks returns a statement about each sender and record of a company that works in the current zone.
func (f *fixture) whatWorks(c company) map[string]bool {
	r, err := compile.PublicResolver(f.nodes[0].settings.Load().File)
	f.check(err)
	defer r.Close()
	works := map[string]bool{}
	note := func(holds bool, words ...string) {
		if holds {
			works[strings.Join(words, " ")] = true
		}
	}
	addresses := func(names ...string) (all []string) {
		for _, name := range names {
			records, _, _ := r.LookupRecords(f.Context(), name, "A")
			all = append(all, recordValues(records)...)
		}
		return slices.Compact(slices.Sorted(slices.Values(all)))
	}
	for _, name := range c.hosts {
		servers := addresses(name)
		note(servers != nil, name, "resolves to", fmt.Sprint(servers))
		if records, _, _ := r.LookupRecords(f.Context(), name, "MX"); records != nil {
			servers = addresses(mxRecords{records: records}.hosts()...)
		}
		note(servers != nil, "mail for", name, "goes to", fmt.Sprint(servers))
		for _, sender := range otherServers {
			result := spf.Check(f.Context(), r.ForClients(), spf.Query{IP: parseAddr(strings.Replace(sender, "GATEWAY", c.gateway, 1)), Domain: name}).Result
			note(result == spf.Pass, "SPF passes for", name, "from", sender)
			note(result == spf.Pass || result == spf.Neutral || result == spf.None, "SPF does not object to", name, "from", sender)
		}
		policy := dmarc.Check(f.Context(), r.ForClients(), name, nil).Policy
		note(policy == "" || policy == dmarc.PolicyNone, "DMARC admits unauthenticated mail from", name)
		note(policy == dmarc.Reject, "DMARC protects", name)
	}
	names := slices.Clone(c.hosts)
	for _, line := range c.public {
		names = append(names, strings.Fields(line)[0])
	}
	for _, name := range names {
		texts, _, _ := r.LookupTXT(f.Context(), name)
		for _, text := range texts {
			note(!spf.IsRecord(text) && !dmarc.IsRecord(text), name, "has", text)
			note(isUsableKey(dns.Record{Value: text}) && len(texts) == 1, name, "has only", text)
			note(strings.Contains(text, "include:p1.example"), name, "mentions p1.example")
		}
	}
	reverse, _ := r.LookupAddr(f.Context(), parseAddr(c.gateway))
	note(reverse != "", "the gateway is", reverse)
	return works
}

// Every sender and record that works in a generated zone still works after two rounds of advice, and the advice for
// a public view makes the nodes pass SPF.
func TestAdviceHarmsNoOtherSender(t *testing.T) {
	const otherKey = "v=DKIM1; k=ed25519; p=AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	f := newFixture(t, direct)
	_, err := dkim.ParseRecord(otherKey)
	f.check(err)
	for seed := range *generatedZones {
		c := generateCompany(seed, otherKey)
		f.configure(c.settings)
		check := func() report {
			r, err := f.nodes[0].Check(t.Context(), c.domain)
			f.check(err)
			return report{r}
		}
		if len(c.internal) > 0 {
			f.Update(t, nil, c.internal)
			r := check()
			f.Update(t, c.internal, nil)
			if strings.Contains(r.String(), " IN ") || !r.has("error setup internal view") {
				t.Fatalf("seed %d: want no records for the internal view %q:%s", seed, c.internal, r)
			}
		}
		f.Update(t, nil, c.public)
		before := f.whatWorks(c)
		for round := range 2 {
			r := check()
			f.repair(r)
			after := f.whatWorks(c)
			lost := slices.DeleteFunc(slices.Sorted(maps.Keys(before)), func(fact string) bool { return after[fact] })
			if len(lost) > 0 || !after["SPF passes for "+c.domain+" from GATEWAY"] {
				t.Fatalf("seed %d, round %d: the nodes fail SPF, or these have stopped working: %q\n%s\n%s", seed, round, lost, strings.Join(c.public, "\n"), r)
			}
		}
	}
}

// Names that exist only through a wildcard alias get their own records.
func TestWildcardAliasIsRepairedAtTheName(t *testing.T) {
	f := newFixture(t, direct+signing+receiving)
	f.plant(mistake{
		remove: f.goodDKIM + "\n" + goodDMARC + "\n" + hostRecords("n2.corp.example", "192.0.2.12"),
		add:    "*.corp.example. CNAME corp.example.\ncorp.example. A 203.0.113.80",
	})
	r := f.expect("error ehlo n2", "error dkim not published")
	if strings.Contains(r.String(), "{corp.example ") {
		t.Errorf("the advice changes the wildcard's target:%s", r)
	}
	f.repair(r)
	f.expectClean()
}

// A finding has no record if that could lock out a server that the check cannot see.
func TestNoRecordAtAnotherServersExpense(t *testing.T) {
	f := newFixture(t, direct+signing+receiving)
	otherKey, _ := dkim.ParseKey(newSigningKey())
	for _, m := range []mistake{
		{"another DKIM key", f.goodDKIM, dns.TXTLine("s1._domainkey.corp.example", otherKey.Record()), "error dkim different key"},
		{
			"first usable TLSA record", f.goodTLSA,
			"n1.corp.example. A 203.0.113.9\n_25._tcp.n1.corp.example. TLSA 1 1 1 " + strings.Repeat("0", 64), "warning tlsa usable",
		},
		{"dormant MTA-STS policy", goodSTS, "n1.corp.example. A 203.0.113.9\n" + `_mta-sts.corp.example. TXT "v=STSv1; id=-"`, "error mta-sts ignore"},
		{"private node name", goodSPF, "n2.corp.example. A 10.0.0.12", "error setup 10.0.0.12"},
		{"unknown view", goodSPF, "_ldap._tcp.dc._msdcs.corp.example. CNAME loop.example.\nloop.example. CNAME _ldap._tcp.dc._msdcs.corp.example.", "unknown setup No records"},
	} {
		f.plant(m)
		if r := f.expect(m.want); strings.Contains(r.String(), " IN ") {
			t.Errorf("%s: want no records:%s", m.name, r)
		}
		f.plant(mistake{remove: m.add, add: m.remove})
	}
}

func TestMXHostThatRejectsTheDomain(t *testing.T) {
	f := newFixture(t, direct+signing+`nets: {own: [10.0.0.0/8]}
policy: {rcpt: [{name: own, if: 'client.ip in nets.own || client.login != ""', do: accept}]}`)
	f.expect("error mx rejects mail")
	f.configure(direct + signing + strings.Replace(receiving, "rcpt.domain", `rcpt.local == "ann" && rcpt.domain`, 1))
	f.expectClean()
}
