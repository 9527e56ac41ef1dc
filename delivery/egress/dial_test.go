package egress

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"quorumta/internal/testenv"
)

// system is a plain TCP Dialer.
func system(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", to.String())
}

// host starts a server that greets with the client's address, taken from the socket or, if proxied, from the
// PROXY header.
func host(t *testing.T, network, address string, proxied bool) netip.AddrPort {
	t.Helper()
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	if proxied {
		l = &proxyproto.Listener{Listener: l, ConnPolicy: func(proxyproto.ConnPolicyOptions) (proxyproto.Policy, error) {
			return proxyproto.REQUIRE, nil
		}}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = fmt.Fprintf(nc, "220 %s\r\n", nc.RemoteAddr())
			_ = nc.Close()
		}
	}()
	t.Cleanup(func() {
		_ = l.Close()
		<-done
	})
	return l.Addr().(*net.TCPAddr).AddrPort()
}

// observedSource connects through w and returns the client address that the host sees.
func observedSource(t *testing.T, w *Config, to netip.AddrPort) (netip.Addr, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	nc, err := w.Dial(ctx, to, system)
	if err != nil {
		return netip.Addr{}, err
	}
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(time.Minute))
	line, err := bufio.NewReader(nc).ReadString('\n')
	if err != nil {
		return netip.Addr{}, err
	}
	ap, err := netip.ParseAddrPort(strings.TrimSpace(strings.TrimPrefix(line, "220 ")))
	if err != nil {
		t.Fatal(err)
	}
	return ap.Addr(), nil
}

func checkSource(t *testing.T, w *Config, to netip.AddrPort, want string) {
	t.Helper()
	if got, err := observedSource(t, w, to); err != nil || got != addr(want) {
		t.Errorf("source address at the host = %v, %v, want %s", got, err, want)
	}
}

func TestDialUsesSourceAddress(t *testing.T) {
	to := host(t, "tcp4", "127.0.0.1:0", false)
	checkSource(t, nil, to, "127.0.0.1")
	checkSource(t, &Config{Settings: &Settings{}, Source4: addr("127.0.0.7"), Source6: addr("::1")}, to, "127.0.0.7")
	checkSource(t, &Config{Settings: &Settings{DisableKeepAlive: true}}, to, "127.0.0.1")
	if _, err := observedSource(t, &Config{Settings: &Settings{}, Source4: addr("192.0.2.77")}, to); err == nil {
		t.Error("connected from an address that is not ours")
	}
}

// run starts a program from a Debian package, waits until it listens, and kills it when the test ends.
func run(t *testing.T, listens netip.AddrPort, pkg, program string, args ...string) {
	t.Helper()
	path := testenv.RequireProgram(t, pkg, program)
	cmd := exec.Command(path, args...)
	out := &strings.Builder{}
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s said:\n%s", program, out)
		}
	})
	deadline := time.After(time.Minute)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if nc, err := system(t.Context(), listens); err == nil {
			_ = nc.Close()
			return
		}
		select {
		case <-deadline:
			t.Fatalf("%s does not listen", program)
		case <-tick.C:
		}
	}
}

func file(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestDialThroughMicrosocks covers authentication and failover from a dead server.
func TestDialThroughMicrosocks(t *testing.T) {
	server := testenv.ReserveAddress(t)
	run(t, server, "microsocks", "microsocks", "-i", "127.0.0.1", "-p", fmt.Sprint(server.Port()), "-u", "me", "-P", "geheim", "-b", "127.0.0.5")
	to := host(t, "tcp4", "127.0.0.1:0", false)
	password := file(t, "password", "geheim\n")
	good := Socks{Server: server, User: "me", PasswordFile: password}
	checkSource(t, &Config{Settings: &Settings{Socks: []Socks{good}}}, to, "127.0.0.5")
	dead := Socks{Server: testenv.ReserveAddress(t), Weight: 1000}
	checkSource(t, &Config{Settings: &Settings{Socks: []Socks{dead, good}}}, to, "127.0.0.5")
	for want, s := range map[string]Socks{
		"authentication method":    {Server: server},
		"rejected the credentials": {Server: server, User: "me", PasswordFile: file(t, "wrong", "falsch\n")},
		"no such file":             {Server: server, User: "me", PasswordFile: "/nonexistent"},
	} {
		_, err := observedSource(t, &Config{Settings: &Settings{Socks: []Socks{s}}}, to)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Dial() = %v, want an error containing %q", err, want)
		}
	}
	if _, err := observedSource(t, &Config{Settings: &Settings{Socks: []Socks{good}}}, testenv.ReserveAddress(t)); err == nil ||
		!strings.Contains(err.Error(), "SOCKS server") {
		t.Errorf("Dial() to a closed port = %v, want an error naming the SOCKS server", err)
	}
}

const danteConf = `
logoutput: stderr
internal: 127.0.0.1 port = %d
external: 127.0.0.1
socksmethod: none
clientmethod: none
client pass { from: 127.0.0.0/8 to: 0.0.0.0/0 }
socks block { from: 0.0.0.0/0 to: 127.0.0.1/32 port = %d }
socks pass { from: 127.0.0.0/8 to: 0.0.0.0/0 }
`

// TestDialThroughDante covers a SOCKS server with access rules, reached from a source address.
func TestDialThroughDante(t *testing.T) {
	server, forbidden := testenv.ReserveAddress(t), host(t, "tcp4", "127.0.0.1:0", false)
	run(t, server, "dante-server", "danted", "-f", file(t, "danted.conf", fmt.Sprintf(danteConf, server.Port(), forbidden.Port())))
	w := &Config{Settings: &Settings{Socks: []Socks{{Server: server}}}, Source4: addr("127.0.0.8")}
	checkSource(t, w, host(t, "tcp4", "127.0.0.1:0", false), "127.0.0.1")
	if _, err := observedSource(t, w, forbidden); err == nil || !strings.Contains(err.Error(), "not allowed by the proxy's rules") {
		t.Errorf("Dial() to a blocked port = %v, want an error about the proxy's rules", err)
	}
}

const haproxyConf = `
defaults
  mode tcp
  timeout connect 5s
  timeout client 5s
  timeout server 5s
listen in
  bind 127.0.0.1:%d accept-proxy
  server s 127.0.0.1:%d send-proxy-v2
listen out
  bind 127.0.0.1:%d accept-proxy
  server s 0.0.0.0:0 send-proxy
`

// HAProxy acts both as a host that reads our header, and as a proxy that connects to the host named in it.
func TestProxyProtocolWithHAProxy(t *testing.T) {
	to := host(t, "tcp4", "127.0.0.1:0", true)
	in, out := testenv.ReserveAddress(t), testenv.ReserveAddress(t)
	run(t, in, "haproxy", "haproxy", "-db", "-f", file(t, "haproxy.cfg", fmt.Sprintf(haproxyConf, in.Port(), to.Port(), out.Port())))
	for version := 1; version <= 2; version++ {
		host := &Config{Settings: &Settings{Proxy: Proxy{Version: version}}, Source4: addr("127.0.0.6")}
		checkSource(t, host, in, "127.0.0.6")
		server := &Config{Settings: &Settings{Proxy: Proxy{Version: version, Server: out}}, Source4: addr("192.0.2.44")}
		checkSource(t, server, to, "192.0.2.44")
	}
	six := &Config{Settings: &Settings{Proxy: Proxy{Version: 2, Server: out}}}
	if _, err := observedSource(t, six, netip.MustParseAddrPort("[2001:db8::1]:25")); err == nil ||
		!strings.Contains(err.Error(), "no source address is configured") {
		t.Errorf("Dial() to IPv6 without an IPv6 source = %v, want an error about the source address", err)
	}
}

func TestMalformedSocksRepliesFail(t *testing.T) {
	for name, wantText := range map[string]string{
		"HTTP": "HTTP/1.1 400 Bad Request\r\n", "closes": "", "half": "\x05", "another version": "\x05\x00\x04\x00\x00\x01",
		"unknown failure": "\x05\x00\x05\x63\x00\x01", "cut off": "\x05\x00\x05\x00\x00\x01\x01",
	} {
		client, server := net.Pipe()
		go func() {
			go func() { _, _ = io.Copy(io.Discard, server) }()
			_, _ = io.WriteString(server, wantText)
			_ = server.Close()
		}()
		s := Socks{}
		if err := s.connect(client, netip.MustParseAddrPort("192.0.2.1:25")); err == nil {
			t.Errorf("%s: connect() succeeded, want an error", name)
		}
		_ = client.Close()
	}
	ctx, cancel := context.WithCancel(t.Context())
	client, server := net.Pipe()
	defer func() { _ = server.Close() }()
	cancel()
	s := Socks{}
	if err := withContext(ctx, client, func() error { return s.connect(client, netip.MustParseAddrPort("192.0.2.1:25")) }); err == nil {
		t.Error("connect() with a canceled context succeeded, want an error")
	}
}
