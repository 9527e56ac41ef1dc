package egress

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

func text(t *testing.T, expr string) *policy.Text {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	x, err := env.Text(expr)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func condition(t *testing.T, expr string) *policy.Condition {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	x, err := env.Condition(expr)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

func from(domain string) *policy.Input {
	return &policy.Input{Sender: mail.Address{Local: "me", Domain: domain}, Rcpt: mail.Address{Local: "you", Domain: "them.example"}}
}

func TestWayEvaluatesSettings(t *testing.T) {
	isLocal := func(a netip.Addr) bool { return a != addr("192.0.2.9") && a != addr("192.0.2.99") }
	s := Settings{
		Node: "n1", IsLocalAddr: isLocal,
		Helo:   text(t, `sender.domain == "odd.example" ? "no name" : sender.domain == "plain.example" ? "" : "out." + sender.domain`),
		Source: text(t, `sender.domain == "six.example" ? "2001:db8::1" : sender.domain == "gone.example" ? "192.0.2.9" : sender.domain == "bad.example" ? "x" : ""`),
		Pool:   text(t, `sender.domain == "pool.example" ? "bulk" : sender.domain == "none.example" ? "nothing" : sender.domain == "lost.example" ? "lost" : ""`),
		Pools: map[string]Pool{
			"bulk": {Addresses: []Address{
				{Name: "a", Addrs: []netip.Addr{addr("192.0.2.1"), addr("2001:db8::a")}, Helo: "a.example"},
				{Name: "not here", Addrs: []netip.Addr{addr("192.0.2.99")}},
				{Name: "another node's", Addrs: []netip.Addr{addr("192.0.2.2")}, Nodes: []string{"n2"}},
			}},
			"lost": {Addresses: []Address{{Name: "l", Addrs: []netip.Addr{addr("192.0.2.2")}, Nodes: []string{"n2"}}}},
		},
		Logins: []Login{{If: condition(t, `sender.domain == "login.example"`), User: "me"}},
	}
	for domain, c := range map[string]struct {
		key, name, from string
		login           bool
		wantErr         string
	}{
		"plain.example": {},
		"a.example":     {key: " helo=out.a.example", name: "out.a.example"},
		"six.example":   {key: " from=2001:db8::1 helo=out.six.example", name: "out.six.example", from: "2001:db8::1"},
		"pool.example":  {key: " pool=bulk/a helo=out.pool.example", name: "out.pool.example", from: "192.0.2.1 2001:db8::a"},
		"login.example": {key: " helo=out.login.example auth=0:me", name: "out.login.example", login: true},
		"odd.example":   {wantErr: "neither a host name"},
		"gone.example":  {wantErr: "192.0.2.9 is not an address of node n1"},
		"bad.example":   {wantErr: "not an IP address"},
		"none.example":  {wantErr: `unknown source address pool "nothing"`},
		"lost.example":  {wantErr: "node n1 has no address in pool lost"},
	} {
		w, err := s.Evaluate(from(domain), "m1", Choice{})
		if c.wantErr != "" {
			if err == nil || !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("%s: Evaluate() = %v, want an error containing %q", domain, err, c.wantErr)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: Evaluate() failed: %v", domain, err)
			continue
		}
		var sources []string
		for _, a := range []netip.Addr{w.Source4, w.Source6} {
			if a.IsValid() {
				sources = append(sources, a.String())
			}
		}
		if w.Key != c.key || w.HeloName != c.name || strings.Join(sources, " ") != c.from || (w.Login != nil) != c.login {
			t.Errorf("%s: Evaluate() has key %q, name %q, sources %v, login %v, want %+v", domain, w.Key, w.HeloName, sources, w.Login, c)
		}
	}
}

func TestPoolDistributesByWeightAndIsStable(t *testing.T) {
	p := Pool{Addresses: []Address{{Name: "a", Weight: 1}, {Name: "b", Weight: 3}, {Name: "c"}}}
	all := func(*Address) bool { return true }
	const n = 20000
	shares, moved := map[string]int{}, 0
	for i := range n {
		id := mail.MessageID(fmt.Sprintf("message%d", i))
		old := p.choose(id, all).Name
		shares[old]++
		now := p.choose(id, func(a *Address) bool { return a.Name != "b" }).Name
		if old != "b" && now != old {
			moved++
		}
	}
	for name, want := range map[string]float64{"a": 0.2, "b": 0.6, "c": 0.2} {
		if got := float64(shares[name]) / n; got < want-0.02 || got > want+0.02 {
			t.Errorf("%s has %.3f of the mail, want %.1f", name, got, want)
		}
	}
	if moved > 0 {
		t.Errorf("%d messages moved although their address is still usable", moved)
	}
	if p.choose("m", func(*Address) bool { return false }) != nil {
		t.Error("choose() returned an unusable address, want nil")
	}
}

func TestFamilyRestrictsAndOrdersAddresses(t *testing.T) {
	v4, v6 := addr("192.0.2.1"), addr("2001:db8::1")
	for family, c := range map[Family]struct {
		reaches string
		order   int // of v4 before v6
	}{
		"": {"46", 0}, FamilyAny: {"46", 0}, Family4: {"4", 0}, Family6: {"6", 0},
		FamilyPrefer4: {"46", -1}, FamilyPrefer6: {"46", 1},
	} {
		w := &Config{Settings: &Settings{Family: family}}
		got := ""
		if w.CanReach(v4) {
			got += "4"
		}
		if w.CanReach(v6) {
			got += "6"
		}
		if got != c.reaches || w.CompareAddresses(v4, v6) != c.order || w.CompareAddresses(v6, v4) != -c.order || w.CompareAddresses(v4, v4) != 0 {
			t.Errorf("family %q: reaches %s with order %d, want %s and %d", family, got, w.CompareAddresses(v4, v6), c.reaches, c.order)
		}
	}
	only4 := &Config{Settings: &Settings{}, Source4: v4}
	if !only4.CanReach(v4) || only4.CanReach(v6) {
		t.Error("with only an IPv4 source, CanReach() must be true for IPv4 and false for IPv6")
	}
}

func TestInterfacesHasLocalAddresses(t *testing.T) {
	var i Interfaces
	for a, want := range map[string]bool{"127.0.0.1": true, "127.1.2.3": true, "192.0.2.77": false, "::1": i.Has(addr("::1"))} {
		if i.Has(addr(a)) != want {
			t.Errorf("Has(%s) = %v, want %v", a, !want, want)
		}
	}
}

func TestReadSecret(t *testing.T) {
	dir := t.TempDir()
	write := func(name, content string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := write("good", "geheim im wald\r\nmore", 0o600)
	if got, err := ReadSecret(good); got != "geheim im wald" || err != nil {
		t.Errorf("ReadSecret() = %q, %v, want the first line", got, err)
	}
	for path, want := range map[string]string{
		write("open", "geheim", 0o644): "chmod 600", write("empty", "\nx", 0o600): "empty", filepath.Join(dir, "none"): "no such file",
	} {
		if got, err := ReadSecret(path); got != "" || err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "geheim") {
			t.Errorf("ReadSecret(%s) = %q, %v, want an error containing %q and no secret", path, got, err, want)
		}
	}
	l := Login{User: "me", PasswordFile: good}
	if login, err := l.Credentials(); err != nil || login.Password != "geheim im wald" || login.User != "me" {
		t.Errorf("Credentials() did not return the configured user and password (error %v)", err)
	}
	l = Login{User: "me", TokenFile: filepath.Join(dir, "none")}
	if _, err := l.Credentials(); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Credentials() with a missing token file = %v, want ErrNotExist", err)
	}
}

func TestLoginRequiresConfiguredSecurity(t *testing.T) {
	for over, may := range map[ConnectionSecurity]string{"": "verified", OverVerified: "verified", OverTLS: "tls verified", OverClear: "clear tls verified"} {
		l := Login{RequiredSecurity: over}
		var got []string
		for _, c := range []struct {
			name             string
			secret, verified bool
		}{{"clear", false, false}, {"tls", true, false}, {"verified", true, true}} {
			if l.CheckSecurity(c.secret, c.verified) == nil {
				got = append(got, c.name)
			}
		}
		if !slices.Equal(got, strings.Fields(may)) {
			t.Errorf("Over %q allows %v, want %s", over, got, may)
		}
	}
}
