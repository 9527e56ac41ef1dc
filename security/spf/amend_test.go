package spf

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"quorumta/security/dkim/dkimtest"
)

// providers returns the DNS data for the Amend tests: p0.example to p11.example each allow 198.51.100.N.
func providers() string {
	text := "corp.example. A 203.0.113.1\ncorp.example. MX 10 mx.example.\nmx.example. A 203.0.113.2\n" +
		"macro.example. TXT \"v=spf1 exists:%{i}.list.example -all\"\n"
	for i := range 12 {
		text += fmt.Sprintf("p%d.example. TXT \"v=spf1 ip4:198.51.100.%[1]d -all\"\n", i)
	}
	return text
}

// includes returns the terms that include the first n providers.
func includes(n int) (terms string) {
	for i := range n {
		terms += fmt.Sprintf(" include:p%d.example", i)
	}
	return terms
}

func TestAmend(t *testing.T) {
	resolver := dkimtest.Resolver(t, providers()).ForClients()
	const ours = "v=spf1 ip4:192.0.2.1"
	for published, want := range map[string]string{
		"v=spf1 mx -ip4:192.0.2.0/24 -all exp=why.example":                  ours + " mx -ip4:192.0.2.0/24 -all exp=why.example",
		"v=spf1 redirect=p1.example":                                        ours + " redirect=p1.example",
		"v=spf1 a -all include:p1.example ~all":                             ours + " a -all include:p1.example",
		"v=spf1 -all ip4:192.0.2.1":                                         ours + " -all",
		"v=spf1 a -all|v=spf1 a mx ~all":                                    ours + " a mx ~all",
		"v=spf1 a -all|v=spf1 redirect=p1.example":                          ours + " a include:p1.example ~all",
		"v=spf1 ipv4:10.0.0.1,10.0.0.2 ip6:2001:db8:: include: p1.example;": ours + " ip4:10.0.0.1 ip4:10.0.0.2 ip6:2001:db8:: include:p1.example",
		"v=spf1 inclde:p1.example a -all":                                   ours + " a ~all",
		"v=spf1 include:gone.example include:corp.example a -all":           ours + " a ~all",
		"v=spf1 a:x.example a:y.example mx:z.example mx ?all":               ours + " mx ?all",
		"v=spf1" + includes(10) + " -all":                                   ours + includes(10) + " -all",
		"v=spf1 ~mx" + includes(11) + " -all":                               ours + " ~ip4:203.0.113.2" + includes(10) + " ip4:198.51.100.10 -all",
		"v=spf1" + includes(9) + " include:macro.example -all":              ours + includes(8) + " ip4:198.51.100.8 include:macro.example -all",
	} {
		a := Amend(t.Context(), resolver, "corp.example", strings.Split(published, "|"), []netip.Addr{netip.MustParseAddr("192.0.2.1")})
		if a.Record != want || a.Err != nil {
			t.Errorf("Amend(%s) =\n%s (%v), want\n%s", published, a.Record, a.Err, want)
		}
		if strings.Contains(published, "-all") && !strings.Contains(want, "-all") && !strings.Contains(strings.Join(a.Cautions, " "), "It ends in ~all") {
			t.Errorf("Amend(%s) drops -all with the cautions %q", published, a.Cautions)
		}
		if again := Amend(t.Context(), resolver, "corp.example", []string{want}, nil); again.Record != "" || len(again.Problems) > 0 {
			t.Errorf("%s needs another amendment: %+v", want, again)
		}
	}
}

// An include whose lookup fails is kept, and is not reported as a problem.
func TestAmendKeepsWhatItCannotLookUp(t *testing.T) {
	resolver := dkimtest.Resolver(t, providers()).ForClients()
	a := Amend(t.Context(), resolver, "corp.example", []string{"v=spf1 include:broken.example -all"}, []netip.Addr{netip.MustParseAddr("2001:db8::1")})
	if a.Record != "v=spf1 ip6:2001:db8::1 include:broken.example -all" || a.Err == nil || len(a.Problems) > 0 {
		t.Errorf("Amend() = %+v", a)
	}
}

// The joined networks contain exactly the given addresses.
func TestNetworkTermsAreExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 200 {
		var addrs []netip.Addr
		given := map[byte]bool{}
		for range round {
			n := byte(random.IntN(64))
			addrs, given[n] = append(addrs, netip.AddrFrom4([4]byte{192, 0, 2, n})), true
		}
		r, err := parseRecord(version + " " + strings.Join(networkTerms("", hostPrefixes(addrs)), " "))
		if err != nil || len(given) == 64 && len(r.directives) != 1 {
			t.Fatalf("the terms for %v are %+v, %v", addrs, r, err)
		}
		for n := range byte(128) {
			allowed := false
			for _, d := range r.directives {
				allowed = allowed || d.net.Contains(netip.AddrFrom4([4]byte{192, 0, 2, n}))
			}
			if allowed != given[n] {
				t.Fatalf("the terms for %v allow 192.0.2.%d: %v", addrs, n, allowed)
			}
		}
	}
}
