package site

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/pem"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/route"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/policy"
	"quorumta/queue/event"
)

// siteWithEgress returns the Site for a target with the given egress settings.
func siteWithEgress(t *testing.T, set *Set, s egress.Settings, x route.Target) *Site {
	t.Helper()
	set.SetTransports(map[string]Transport{"out": {SMTP: set.o.SMTP, Egress: &s}})
	x.Transport = "out"
	x.Configured = x.Configured || len(s.Logins) > 0 // MX hosts would not get them
	x, err := set.WithEgress(x, &policy.Input{}, "m1")
	if err != nil {
		t.Fatal(err)
	}
	return set.Site(x, Origin{})
}

func TestOtherFamilyIsTriedOnlyAfterPreferredFails(t *testing.T) {
	for family, want := range map[egress.Family][]string{
		egress.Family4:       {"192.0.2.1", "192.0.2.2"},
		egress.Family6:       {"2001:db8::1"},
		egress.FamilyPrefer4: {"192.0.2.1", "192.0.2.2", "2001:db8::1"},
		egress.FamilyPrefer6: {"2001:db8::1", "192.0.2.1", "192.0.2.2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{hosts: map[string]func(net.Conn){}}
			s := siteWithEgress(t, newSet(n), egress.Settings{Family: family},
				target(route.TLSOff, host("a", "192.0.2.1", 0), host("a", "2001:db8::1", 0), host("a", "192.0.2.2", 0)))
			if _, failure := s.Connect(t.Context(), nil); failure == nil || failure.Kind != event.ErrorConnectTimeout {
				t.Errorf("family %s: Connect() failure = %+v, want a connect timeout", family, failure)
			}
			if !slices.Equal(n.dialled, want) {
				t.Errorf("family %s: dialed %v, want %v", family, n.dialled, want)
			}
			if strings.HasPrefix(string(family), "prefer") && n.at[len(n.at)-1].Sub(n.at[0]) < 30*time.Second {
				t.Errorf("family %s: the other family was tried after %v, want at least 30s", family, n.at[len(n.at)-1].Sub(n.at[0]))
			}
		})
	}
	n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
	s := siteWithEgress(t, newSet(n), egress.Settings{Family: egress.Family6}, target(route.TLSOff, host("a", "192.0.2.1", 0)))
	if _, failure := s.Connect(t.Context(), nil); failure == nil || failure.Reply.Enhanced != "4.3.5" || len(n.dialled) > 0 {
		t.Errorf("Connect() without a usable address = %+v, want 4.3.5 and no dial", failure)
	}
}

// authServer returns a server that offers AUTH and sends each command that it receives to said.
func authServer(cfg *tls.Config, commands chan<- string, responses ...string) func(net.Conn) {
	return func(c net.Conn) {
		defer func() { _ = c.Close() }()
		c = withBuffer(c) // a TLS client writes before it reads the greeting
		if cfg != nil {
			c = tls.Server(c, cfg)
		}
		_, _ = io.WriteString(c, "220 hi\r\n")
		r := bufio.NewReader(c)
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return
			}
			line = strings.TrimSpace(line)
			select {
			case commands <- line:
			default:
			}
			switch {
			case strings.HasPrefix(line, "EHLO"):
				_, _ = io.WriteString(c, "250-them\r\n250 AUTH PLAIN\r\n")
			case strings.HasPrefix(line, "AUTH"):
				_, _ = io.WriteString(c, responses[0]+"\r\n")
			default:
				_, _ = io.WriteString(c, "221 bye\r\n")
				return
			}
		}
	}
}

func secretFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// A failed login is a failure of the destination, and its text never contains the password.
func TestLoginRequiresVerifiedTLSByDefault(t *testing.T) {
	cfg, pool := authority(t, "them.example")
	password := secretFile(t, "geheim\n")
	for name, c := range map[string]struct {
		mode    route.TLSMode
		trust   egress.ConnectionSecurity
		file    string
		resp    string
		want    string // expected in the failure text; "" for success
		queried bool
		// optional sets Login.Optional. host overrides the name under which the server is reached.
		optional bool
		host     string
	}{
		"optional":             {mode: route.TLSTry, optional: true, resp: "235 in", queried: true},
		"optional, a stranger": {mode: route.TLSTry, optional: true, host: "other.example"},
		"optional, clear":      {mode: route.TLSOff, optional: true, trust: egress.OverTLS},
		"optional, refused":    {mode: route.TLSTry, optional: true, resp: "535 5.7.8 no", want: "login as me: no", queried: true},
		"verified":             {mode: route.TLSVerify, resp: "235 in", queried: true},
		"unverified":           {mode: route.TLSRequire, want: "was not verified"},
		"unverified, but":      {mode: route.TLSRequire, trust: egress.OverTLS, resp: "235 in", queried: true},
		"in the clear":         {mode: route.TLSOff, trust: egress.OverTLS, want: "is unencrypted"},
		"clear, but":           {mode: route.TLSOff, trust: egress.OverClear, resp: "235 in", queried: true},
		"refused":              {mode: route.TLSVerify, resp: "535 5.7.8 no such AG1lAGdlaGVpbQ==", want: "login as me: no such …", queried: true},
		"unreadable":           {mode: route.TLSVerify, file: "/nonexistent", want: "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			commands := make(chan string, 16)
			server, port := cfg, uint16(465)
			if c.mode == route.TLSOff {
				server, port = nil, 25
			}
			n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": authServer(server, commands, c.resp)}}
			set := New(Options{SMTP: smtpclient.Options{Hostname: "us.example"}, Dial: n.dial, TLS: &tls.Config{RootCAs: pool}})
			file := password
			if c.file != "" {
				file = c.file
			}
			h := host(cmp.Or(c.host, "them.example"), "192.0.2.1", 0)
			h.Port = port
			s := siteWithEgress(t, set, egress.Settings{
				Logins: []egress.Login{{User: "me", PasswordFile: file, RequiredSecurity: c.trust, Optional: c.optional}},
			}, target(c.mode, h))
			conn, failure := s.Connect(t.Context(), nil)
			if c.want == "" {
				if failure != nil {
					t.Fatalf("Connect() failed: %+v", failure)
				}
				conn.Close(t.Context())
			} else if failure == nil || failure.Kind != event.ErrorAuth ||
				!strings.Contains(failure.Reply.Text, c.want) || strings.Contains(failure.Reply.Text, "geheim") {
				t.Errorf("Connect() failure = %+v, want ErrorAuth containing %q and no password", failure, c.want)
			}
			queried := false
			for len(commands) > 0 {
				queried = strings.HasPrefix(<-commands, "AUTH") || queried
			}
			if queried != c.queried {
				t.Errorf("AUTH sent = %v, want %v", queried, c.queried)
			}
		})
	}
}

// A transport with implicit TLS uses it on any port and under any policy, and never falls back to plaintext.
func TestImplicitTLSOnAnyPort(t *testing.T) {
	cfg, _ := authority(t, "them.example")
	for _, mode := range []route.TLSMode{route.TLSOff, route.TLSTry, route.TLSRequire} {
		for _, server := range []*tls.Config{cfg, nil} {
			n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": authServer(server, make(chan string, 64))}}
			h := host("them.example", "192.0.2.1", 0)
			h.Port = 2465
			s := siteWithEgress(t, newSet(n), egress.Settings{TLS: egress.TLS{Implicit: true}}, target(mode, h))
			conn, failure := s.Connect(t.Context(), nil)
			if (failure == nil) != (server != nil) {
				t.Errorf("tls: %v, server with TLS %v: Connect() failure = %+v", mode, server != nil, failure)
			}
			if failure == nil {
				conn.Close(t.Context())
			}
		}
	}
}

// Each EHLO name gets its own destination, with separate backoff.
func TestEgressSettingsSeparateSites(t *testing.T) {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	helo, err := env.Text("client.name")
	if err != nil {
		t.Fatal(err)
	}
	commands := make(chan string, 16)
	n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": authServer(nil, commands)}}
	set := newSet(n)
	set.SetTransports(map[string]Transport{"out": {SMTP: set.o.SMTP, Egress: &egress.Settings{Helo: helo, Limits: egress.Limits{Messages: 7, Recipients: 3}}}})
	x := target(route.TLSOff, host("a", "192.0.2.1", 0))
	x.Transport = "out"
	sites := map[*Site]bool{}
	for _, name := range []string{"one.example", "two.example", "one.example", ""} {
		leaving, err := set.WithEgress(x, &policy.Input{ClientName: name}, "m1")
		if err != nil {
			t.Fatal(err)
		}
		s := set.Site(leaving, Origin{})
		sites[s] = true
		conn, failure := s.Connect(t.Context(), nil)
		if failure != nil {
			t.Fatal(failure)
		}
		if p := conn.Peer(); p.MaxMessages != 7 || p.MaxRecipients != 3 {
			t.Errorf("Peer() = %+v, want 7 messages and 3 recipients", p)
		}
		if name == "" {
			name = "us.example"
		}
		if got := <-commands; got != "EHLO "+name {
			t.Errorf("sent %q, want EHLO with %q", got, name)
		}
		conn.Close(t.Context())
		<-commands // QUIT
	}
	if len(sites) != 3 {
		t.Errorf("got %d sites, want 3", len(sites))
	}
	for s := range sites {
		c := connector{Site: s, target: s.target}
		if strings.Contains(s.Key(), "one.example") {
			set.health.markFailed(c.endpointOf(x.Hosts[0]))
		}
	}
	for s := range sites {
		c := connector{Site: s, target: s.target}
		if dead := set.health.isBackingOff(c.endpointOf(x.Hosts[0])); dead != strings.Contains(s.Key(), "one.example") {
			t.Errorf("site %q: backing off = %v, want true only for one.example", s.Key(), dead)
		}
	}
	if _, err := set.WithEgress(x, &policy.Input{ClientName: "no name"}, "m1"); err == nil || !strings.Contains(err.Error(), "transport out: the HELO name") {
		t.Errorf("WithEgress() with an invalid EHLO name = %v, want an error naming the transport", err)
	}
}

// Unreadable certificate files block delivery.
func TestTransportTLSSettingsApply(t *testing.T) {
	server, _ := authority(t, "them.example")
	client, clients := authority(t, "us.example")
	server.ClientAuth, server.ClientCAs = tls.RequireAndVerifyClientCert, clients
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	pair := client.Certificates[0]
	write := func(path, kind string, der []byte) {
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(cert, "CERTIFICATE", pair.Certificate[0])
	write(key, "PRIVATE KEY", pkcs8(t, pair.PrivateKey))
	root := filepath.Join(dir, "root")
	write(root, "CERTIFICATE", server.Certificates[0].Certificate[0])
	for name, c := range map[string]struct {
		tls      egress.TLS
		kind     event.ErrorKind
		succeeds bool
	}{
		"shown":        {egress.TLS{Cert: cert, Key: key, CA: root}, 0, true},
		"none":         {egress.TLS{CA: root}, event.ErrorTLS, false},
		"not readable": {egress.TLS{Cert: "/nonexistent", Key: key, CA: root}, event.ErrorRouting, false},
		"no roots":     {egress.TLS{Cert: cert, Key: key}, event.ErrorTLS, false},
		"roots gone":   {egress.TLS{CA: "/nonexistent"}, event.ErrorRouting, false},
		"TLS 1.3 only": {egress.TLS{Cert: cert, Key: key, CA: root, MinVersion: tls.VersionTLS13}, event.ErrorTLS, false},
		"a cipher suite": {egress.TLS{Cert: cert, Key: key, CA: root, Ciphers: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}},
			event.ErrorTLS, false}, // the server has no RSA key
	} {
		t.Run(name, func(t *testing.T) {
			cfg := server.Clone()
			cfg.MaxVersion = tls.VersionTLS12
			n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": tlsServer(cfg, false)}}
			set := New(Options{SMTP: smtpclient.Options{Hostname: "us.example"}, Dial: n.dial})
			s := siteWithEgress(t, set, egress.Settings{TLS: c.tls}, target(route.TLSVerify, host("them.example", "192.0.2.1", 0)))
			conn, failure := s.Connect(t.Context(), nil)
			if c.succeeds {
				if failure != nil {
					t.Fatalf("Connect() failed: %+v", failure)
				}
				conn.Close(t.Context())
				return
			}
			if failure == nil || failure.Kind != c.kind {
				t.Errorf("Connect() failure = %+v, want kind %v", failure, c.kind)
			}
		})
	}
}

func TestRefusedConnectionHasItsOwnErrorKind(t *testing.T) {
	dial := func(context.Context, netip.AddrPort) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	set := New(Options{SMTP: smtpclient.Options{Hostname: "us.example"}, Dial: dial})
	_, failure := set.Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{}).Connect(t.Context(), nil)
	if failure == nil || failure.Kind != event.ErrorRefused {
		t.Errorf("Connect() failure = %+v, want ErrorRefused", failure)
	}
}

func TestPerHostLoginIsNotSentToFallbackHost(t *testing.T) {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for owner, want := range map[string]bool{"first.example": false, "second.example": true} {
		condition, err := env.Condition(`"` + owner + `" in site.hosts`)
		if err != nil {
			t.Fatal(err)
		}
		commands := make(chan string, 16)
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": nil, "192.0.2.2": authServer(nil, commands, "235 in")}}
		set := New(Options{SMTP: smtpclient.Options{Hostname: "us.example"}, Dial: n.dial})
		login := egress.Login{If: condition, User: "me", PasswordFile: secretFile(t, "geheim\n"), RequiredSecurity: egress.OverClear, PerHost: true}
		to := target(route.TLSOff, host("first.example", "192.0.2.1", 0), host("second.example", "192.0.2.2", 1))
		conn, failure := siteWithEgress(t, set, egress.Settings{Logins: []egress.Login{login}}, to).Connect(t.Context(), nil)
		if failure != nil {
			t.Fatalf("Connect() failed: %+v", failure)
		}
		conn.Close(t.Context())
		got := false
		for len(commands) > 0 {
			got = strings.HasPrefix(<-commands, "AUTH") || got
		}
		if got != want {
			t.Errorf("login for %s: AUTH sent to second.example = %v, want %v", owner, got, want)
		}
	}
}
