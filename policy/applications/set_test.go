package applications

import (
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/table"
)

func networks(list ...string) (all []netip.Prefix) {
	for _, text := range list {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

func TestIdentify(t *testing.T) {
	sandbox := &Sandbox{}
	s := NewSet([]*Entry{
		{Name: "billing", Users: []string{"ERP"}, Networks: networks("10.20.0.0/16", "10.30.5.5/32", "2001:db8::/32")},
		{Name: "shop"},
		{Name: "staging", Networks: networks("10.30.0.0/16"), Sandbox: sandbox},
	}, nil)
	staging := netip.MustParseAddr("10.30.0.7")
	for _, c := range []struct {
		client    Client
		want      string
		sandboxed bool
	}{
		{Client{Addr: staging}, "staging", true},
		{Client{Addr: staging, APIKey: "shop", Login: "erp"}, "shop", true},
		{Client{Addr: staging, APIKey: "erp", Login: "erp"}, "staging", true},
		{Client{Addr: staging, Login: "erp"}, "billing", true},
		{Client{Addr: staging, Login: "shop"}, "staging", true},
		{Client{Addr: netip.MustParseAddr("10.30.5.5")}, "billing", false},
		{Client{APIKey: "staging"}, "staging", true},
		{Client{Login: "erp@corp.example", Aliases: []string{"erp@corp.example", "erp"}}, "billing", false},
		{Client{Addr: netip.MustParseAddr("::ffff:10.20.1.1")}, "billing", false},
		{Client{Addr: netip.MustParseAddr("2001:db8::1%eth0")}, "billing", false},
		{Client{Addr: netip.MustParseAddr("10.40.0.1")}, "", false},
		{Client{Login: "root"}, "", false},
	} {
		e := s.Identify(c.client)
		if e != s.ByName(c.want) || (s.SandboxOf(e, c.client.Addr) == sandbox) != c.sandboxed {
			t.Errorf("Identify(%+v) = %+v, want %q and sandboxed = %v", c.client, e, c.want, c.sandboxed)
		}
	}
}

func TestLoginCannotWidenTheSandboxOfItsNetwork(t *testing.T) {
	pilot := &Entry{Name: "pilot", Sandbox: &Sandbox{Application: "pilot", Except: []string{"customer.example", "corp.example"}}}
	staging := &Entry{Name: "staging", Networks: networks("10.30.0.0/16"), Sandbox: &Sandbox{Except: []string{"corp.example", "lab.example"}}}
	s := NewSet([]*Entry{pilot, staging}, nil)
	if got := s.SandboxOf(pilot, netip.MustParseAddr("10.30.0.7")); got.Application != "pilot" || !slices.Equal(got.Except, []string{"corp.example"}) {
		t.Errorf("in the sandboxed network: %+v", got)
	}
	if got := s.SandboxOf(pilot, netip.MustParseAddr("10.40.0.7")); !slices.Equal(got.Except, []string{"customer.example", "corp.example"}) {
		t.Errorf("outside it: %+v", got)
	}
}

// The index must agree with a linear search, whether a network is fixed or in a file.
func TestMostSpecificNetworkWins(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	randomAddr := func() netip.Addr {
		return netip.AddrFrom4([4]byte{10, 0, byte(random.IntN(8)), byte(random.IntN(256))})
	}
	inFile := &Entry{Name: "file", NamedNetworks: []string{"file"}}
	entries := []*Entry{inFile}
	owners := map[netip.Prefix]*Entry{}
	text := ""
	for i := range 200 {
		network := netip.PrefixFrom(randomAddr(), 22+random.IntN(11)).Masked()
		switch {
		case owners[network] != nil:
		case i%3 == 0:
			owners[network] = inFile
			text += network.String() + "\n"
		default:
			owners[network] = &Entry{Name: strconv.Itoa(i), Networks: []netip.Prefix{network}}
			entries = append(entries, owners[network])
		}
	}
	s := NewSet(entries, envWithFile(t, text))
	for range 2000 {
		addr := randomAddr()
		var best netip.Prefix
		for network := range owners {
			if network.Contains(addr) && network.Bits() > best.Bits() {
				best = network
			}
		}
		if got := s.ByAddress(addr); got != owners[best] {
			t.Fatalf("ByAddress(%s) = %+v, want the owner of %s", addr, got, best)
		}
	}
}

// envWithFile returns an environment in which the network "file" is read from a file with the given text.
func envWithFile(t *testing.T, text string) *policy.Env {
	path := filepath.Join(t.TempDir(), "nets")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := table.Open(path, table.Options{Form: table.Nets, SingleLine: true})
	if err != nil {
		t.Fatal(err)
	}
	env, err := policy.New(policy.Names{Nets: map[string][]netip.Prefix{"file": nil}})
	if err != nil {
		t.Fatal(err)
	}
	env.Bind(map[string]policy.NetSet{"file": table.NetSet{File: file}}, nil, nil)
	return env
}

func TestSenders(t *testing.T) {
	isNode := func(domain string) bool { return domain == "mx1.corp.example" || domain == "mx2.corp.example" }
	for _, c := range []struct {
		item, sender string
		want         bool
	}{
		{"a@corp.example", "", true},
		{"<>", "a@corp.example", false},
		{"A@corp.example", "a@CORP.example", true},
		{"a@corp.example", "b@corp.example", false},
		{"a@corp.example", "a@mx1.corp.example", false},
		{"a@corp.example", "A+b=c.example@corp.example", true},
		{"a@corp.example", "a+b@else.example", false},
		{"a@corp.example", "b+a@corp.example", false},
		{"a+b@corp.example", "a@corp.example", false},
		{"Bounce-*@corp.example", "bounce-4711@corp.example", true},
		{"bounce-*@corp.example", "bounce-4711@else.example", false},
		{"bounce-*@corp.example", "ceo@corp.example", false},
		{"*-bounces-*@corp.example", "list-bounces-7@corp.example", true},
		{"ab*ba@corp.example", "aba@corp.example", false},
		{"corp.example", "a@corp.example", true},
		{"@corp.example", "a@corp.example", true},
		{"corp.example", "a@sub.corp.example", false},
		{".corp.example", "a@sub.corp.example", true},
		{"*.corp.example", "a@evilcorp.example", false},
		{"bücher.example", "a@xn--bcher-kva.example", true},
		{"scanner", "scanner@mx2.corp.example", true},
		{"scanner", "scanner@corp.example", false},
		{"scanner", "root@mx2.corp.example", false},
		{"<scan.1>", "Scan.1@mx1.corp.example", true},
		{"scan.1@", "scan.1@mx1.corp.example", true},
		{"scanner@mx1.corp.example", "scanner@mx2.corp.example", true},
	} {
		var s Senders
		if err := s.Add(c.item); err != nil {
			t.Fatal(err)
		}
		a, err := mail.ParseAddress(c.sender)
		if err != nil || s.Allows(a, isNode) != c.want {
			t.Errorf("%s: Allows(%s) is not %v; error: %v", c.item, c.sender, c.want, err)
		}
	}
}
