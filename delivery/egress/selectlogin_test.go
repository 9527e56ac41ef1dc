package egress

import (
	"errors"
	"strings"
	"testing"

	"quorumta/internal/netutil"
)

func TestCredentialsGoOnlyToTheirHosts(t *testing.T) {
	s := Settings{Logins: []Login{{Hosts: []string{"smtp.isp.example:587"}, User: "isp"}, {Hosts: []string{"*.partner.example"}, User: "partner"}}}
	hosts := []netutil.Host{
		{Name: "fallback.example", Port: 587}, {Name: "smtp.isp.example", Port: 587},
		{Name: "smtp.isp.example", Port: 25}, {Name: "mx.partner.example", Port: 25},
	}
	want := []string{"", "isp", "", "partner"}
	together, err := s.Evaluate(from("corp.example"), "m1", Choice{Hosts: hosts})
	if err != nil {
		t.Fatal(err)
	}
	for i, h := range hosts {
		alone, err := s.Evaluate(from("corp.example"), "m1", Choice{Hosts: hosts[i : i+1]})
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range []*Config{together, alone} {
			got := ""
			if l := w.LoginFor(h.Name, h.Port); l != nil {
				got = l.User
			}
			if got != want[i] || w.LoginFor("unlisted.example", 587) != nil {
				t.Errorf("with key %q, %s:%d gets the user %q, want %q and none at an unlisted host", w.Key, h.Name, h.Port, got, want[i])
			}
		}
	}
}

func TestAccessTokenIsNotSharedBetweenHosts(t *testing.T) {
	s := Settings{Logins: []Login{{Hosts: []string{"a.example"}, User: "a", OAuth: "a"}, {Hosts: []string{"b.example"}, User: "b"}}}
	_, err := s.Evaluate(from("corp.example"), "m1", Choice{Hosts: []netutil.Host{{Name: "a.example"}, {Name: "b.example"}}})
	if !errors.Is(err, errMixedTokens) {
		t.Errorf("Evaluate() = %v, want errMixedTokens", err)
	}
}

// Following the advice must not hand the credentials to a server that they do not name.
func TestAdviceDoesNotLeakCredentials(t *testing.T) {
	for _, l := range []Login{{}, {Hosts: []string{"smtp.isp.example"}}} {
		for _, encrypted := range []bool{false, true} {
			advice := l.CheckSecurity(encrypted, false).Error()
			if strings.Contains(advice, "auth.over") || strings.Contains(advice, "tls: verify") != (l.Hosts != nil) {
				t.Errorf("with the hosts %v, the advice is %q", l.Hosts, advice)
			}
		}
	}
}

func TestUnlistedHostGetsOnlyCredentialsThatNameIt(t *testing.T) {
	named := Login{Hosts: []string{"standby.example"}, User: "named"}
	for _, logins := range [][]Login{{{User: "any"}}, {{User: "any"}, named}} {
		for _, host := range []string{"standby.example", "other.example"} {
			s := Settings{Logins: logins}
			cfg, err := s.Evaluate(from("corp.example"), "m1", Choice{Hosts: []netutil.Host{{Name: host, Port: 25}}, Unlisted: true})
			if err != nil {
				t.Fatal(err)
			}
			want := len(logins) == 2 && host == "standby.example"
			if got := cfg.LoginFor(host, 25); (got != nil) != want || (want && got.User != "named") {
				t.Errorf("of %d logins, %s gets %+v", len(logins), host, got)
			}
		}
	}
}

func TestMXHostGetsOnlyCredentialsThatAreTiedToIt(t *testing.T) {
	mx := Choice{MX: true, Hosts: []netutil.Host{{Name: "mx.partner.example"}}}
	smarthost := Choice{Hosts: []netutil.Host{{Name: "mx.partner.example", Alias: "partner.example/mx"}}}
	computed := Choice{Hosts: []netutil.Host{{Name: "mx.partner.example", Alias: "partner.example/mx", Template: "${rcpt.domain}/mx"}}}
	for _, c := range []struct {
		login  Login
		choice Choice
		want   bool
	}{
		{Login{FixedSecret: true}, mx, false},
		{Login{}, mx, false},
		{Login{FixedSecret: true}, computed, false},
		{Login{FixedSecret: true}, smarthost, true},
		{Login{}, computed, true},
		{Login{ByHost: true}, mx, true},
		{Login{FixedSecret: true, Hosts: []string{"*.partner.example"}}, mx, true},
	} {
		c.login.User = "relay"
		s := Settings{Logins: []Login{c.login}}
		cfg, err := s.Evaluate(from("corp.example"), "m1", c.choice)
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.LoginFor("mx.partner.example", 25) != nil; got != c.want || cfg.WithholdsLogin() == c.want {
			t.Errorf("%+v is sent to %+v: %t, and withheld: %t; want it sent: %t", c.login, c.choice, got, cfg.WithholdsLogin(), c.want)
		}
	}
}
