package route

import (
	"net/netip"
	"strings"
	"testing"

	"quorumta/dns"
)

// This covers unspecified, multicast and ignored addresses, and translated forms of our own.
func TestUnusableAndOwnAddressesAreSkipped(t *testing.T) {
	z := world()
	for name, addrs := range map[string]string{
		"zero.example": "0.0.0.0", "sixes.example": ":: ::ffff:0.0.0.0", "group.example": "224.0.0.1 ff02::1 255.255.255.255",
		"gateway.example": "64:ff9b::192.0.2.1", "mapped.example": "::ffff:10.1.2.3", "inside.example": "10.1.2.3 169.254.169.254 fe80::1",
		"through.example": "64:ff9b::10.1.2.3", "loop.back.example": "127.0.0.1 ::1", "other.back.example": "127.3.2.1",
	} {
		z[name] = addrs
		z["MX "+name] = []dns.MX{{Host: name, Preference: 1}}
	}
	z["MX mixed.example"] = []dns.MX{{Host: "zero.example", Preference: 1}, {Host: "b.two.example", Preference: 2}}
	z["MX numbers.example"] = []dns.MX{{Host: "0.0.0.0", Preference: 1}, {Host: "::ffff:0.0.0.0", Preference: 2}}
	z["MX lo.example"] = []dns.MX{{Host: "loop.back.example", Preference: 1}, {Host: "b.two.example", Preference: 2}}
	z["MX nat.example"] = []dns.MX{{Host: "inside.example", Preference: 1}, {Host: "b.two.example", Preference: 2}}
	private := func(a netip.Addr) bool { return a.IsLoopback() || a.IsPrivate() || a.IsLinkLocalUnicast() }
	own := func(a netip.AddrPort) (string, bool) {
		for _, addr := range dns.EffectiveAddrs(a.Addr()) { // as LoopGuard does
			if addr.IsLoopback() || addr.String() == "192.0.2.1" || addr.String() == "10.1.2.3" {
				return "n1", true
			}
		}
		return "", false
	}
	mx, careful := Router{Name: "r", MX: true}, Router{Name: "r", MX: true, HostOptions: HostOptions{Ignore: private}}
	for _, test := range []struct {
		router     Router
		own        bool
		rcpt, want string
	}{
		{mx, false, "x@zero.example", "r fail 550 5.4.4"},
		{mx, true, "x@zero.example", "r fail 550 5.4.4"},
		{mx, true, "x@sixes.example", "r fail 550 5.4.4"},
		{mx, true, "x@group.example", "r fail 550 5.4.4"},
		{mx, true, "x@numbers.example", "r fail 550 5.4.4"},
		{mx, true, "x@mixed.example", "r 1:b.two.example=192.0.2.2:25"},
		{mx, true, "x@[0.0.0.0]", "r fail 550 5.4.4"},
		{mx, true, "x@[IPv6:::]", "r fail 550 5.4.4"},
		{mx, true, "x@[IPv6:::ffff:0.0.0.0]", "r fail 550 5.4.4"},
		{mx, true, "x@[IPv6:64:ff9b::192.0.2.1]", "r fail 554 5.4.6"},
		{mx, true, "x@gateway.example", "r fail 554 5.4.6"},
		{mx, false, "x@mapped.example", "r 0:mapped.example=10.1.2.3:25"},
		{mx, true, "x@other.back.example", "r fail 554 5.4.6"},
		{mx, false, "x@other.back.example", "r 0:other.back.example=127.3.2.1:25"}, // the operator may intend this
		{careful, false, "x@other.back.example", "r fail 550 5.4.4"},
		{careful, true, "x@lo.example", "r 1:b.two.example=192.0.2.2:25"},
		{careful, true, "x@nat.example", "r fail 554 5.4.6"}, // hosts with a worse preference than ours are not used
		{careful, false, "x@nat.example", "r 1:b.two.example=192.0.2.2:25"},
		{careful, false, "x@mapped.example", "r fail 550 5.4.4"},
		{careful, false, "x@through.example", "r fail 550 5.4.4"},
		{careful, false, "x@[127.0.0.1]", "r fail 550 5.4.4"},
		{careful, false, "x@[169.254.169.254]", "r fail 550 5.4.4"},
		{Router{Name: "r", Hosts: [][]string{{"zero.example"}}}, false, "x@z", "r defer 451 4.3.5"},
		// In the configuration, the unspecified address means this machine.
		{Router{Name: "r", Hosts: [][]string{{"0.0.0.0:2525"}, {"[::]:2525"}}}, false, "x@z", "r 0:127.0.0.1=127.0.0.1:2525 1:::1=[::1]:2525"},
		{Router{Name: "r", Hosts: [][]string{{"0.0.0.0:2525"}}}, true, "x@z", "r defer 451 4.4.6"},
	} {
		o := Options{Hostname: "relay.corp.example", Resolver: z, Routers: []Router{test.router}, Random: func(n int) int { return n - 1 }}
		if test.own {
			o.MemberAt = own
		}
		table, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		d := table.Route(t.Context(), Request{Input: facts(test.rcpt)})
		excluded := test.router.HostOptions.Ignore != nil && test.want == "r fail 550 5.4.4"
		if strings.Contains(d.Reply.Text, "ignore_target_hosts") != excluded || (excluded && strings.ContainsAny(d.Reply.Text, "0123456789")) {
			t.Errorf("%s: the reply is %q, want ignore_target_hosts and no address: %t", test.rcpt, d.Reply.Text, excluded)
		}
		if got := describe(d); got != test.want {
			t.Errorf("%s, own %t, careful %t:\n got %s\nwant %s", test.rcpt, test.own, test.router.HostOptions.Ignore != nil, got, strings.TrimSpace(test.want))
		}
	}
}
