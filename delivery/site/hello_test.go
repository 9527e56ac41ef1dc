package site

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/queue/event"
)

// firewall stands before a host, and interferes with each ClientHello that exceeds limit.
type firewall struct {
	// how is "drop", "reset", or "stall" for a handshake that stops after the server's first bytes.
	how   string
	limit int

	mu sync.Mutex
	// hellos has an L for each large ClientHello, and an s for each small one.
	hellos string
}

// filteredConn is the server's end of a connection through a firewall.
type filteredConn struct {
	net.Conn
	*firewall
}

// Read implements io.Reader.
func (c filteredConn) Read(p []byte) (int, error) {
	const handshakeRecord, clientHello, packet = 22, 1, 1400
	n, err := c.Conn.Read(p)
	if n < 6 || p[0] != handshakeRecord || p[5] != clientHello {
		return n, err
	}
	size := int(p[3])<<8 | int(p[4])
	c.mu.Lock()
	c.hellos += map[bool]string{true: "L", false: "s"}[size > packet]
	c.mu.Unlock()
	if size <= c.limit {
		return n, err
	}
	if c.how != "reset" {
		_, _ = io.CopyN(io.Discard, c.Conn, int64(size+5-n))
		if c.how == "stall" {
			_, _ = c.Write([]byte{handshakeRecord, 3, 3})
		}
		_, _ = io.Copy(io.Discard, c.Conn)
	}
	_ = c.Close()
	return 0, io.EOF
}

// takeHellos returns the ClientHellos since the last call.
func (f *firewall) takeHellos() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	seen := f.hellos
	f.hellos = ""
	return seen
}

// behind returns a set whose only host is behind the firewall, and the set's log.
func (f *firewall) behind(server *tls.Config, roots *x509.CertPool, implicit bool) (*Set, *bytes.Buffer) {
	serve := func(c net.Conn) { tlsServer(server, implicit)(filteredConn{c, f}) }
	n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": serve}}
	issued := time.Now()
	client := &tls.Config{RootCAs: roots, Time: func() time.Time { return issued }} // the certificate is short-lived
	set := New(Options{SMTP: smtpclient.Options{Hostname: "us.example"}, Dial: n.dial, TLS: client})
	var log bytes.Buffer
	set.Delegations().Log = slog.New(slog.NewTextHandler(&log, nil))
	return set, &log
}

func TestUnansweredHelloIsRepeatedInSmallForm(t *testing.T) {
	for name, c := range map[string]struct {
		how   string
		limit int
		mode  route.TLSMode
		host  string
		port  uint16
		// tls is the expected session, or "" for a failure.
		hellos, tls string
		took        time.Duration
	}{
		"no firewall":       {"drop", 9000, route.TLSVerify, "right.example", 25, "L", "TLS 1.3", 0},
		"dropped":           {"drop", 1400, route.TLSVerify, "right.example", 25, "Ls", "TLS 1.3", time.Minute},
		"reset":             {"reset", 1400, route.TLSVerify, "right.example", 25, "Ls", "TLS 1.3", 0},
		"implicit TLS":      {"drop", 1400, route.TLSVerify, "right.example", 465, "Ls", "TLS 1.3", time.Minute},
		"wrong name":        {"reset", 1400, route.TLSVerify, "other.example", 25, "Ls", "", 0},
		"only a wrong name": {"drop", 9000, route.TLSVerify, "other.example", 25, "L", "", 0},
		"answered":          {"stall", 1400, route.TLSVerify, "right.example", 25, "L", "", time.Minute},
		"all dropped":       {"drop", 0, route.TLSVerify, "right.example", 25, "Ls", "", 2 * time.Minute},
		"legacy permitted":  {"drop", 0, route.TLSRequire, "right.example", 25, "Ls", "", 2 * time.Minute},
		"legacy works":      {"drop", 1400, route.TLSRequire, "right.example", 25, "Ls", "TLS 1.2", time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, roots := authority(t, "right.example")
				f := &firewall{how: c.how, limit: c.limit}
				set, _ := f.behind(server, roots, c.port == 465)
				h := host(c.host, "192.0.2.1", 0)
				h.Port = c.port
				began := time.Now()
				conn, failure := set.Site(target(c.mode, h), Origin{}).Connect(t.Context(), nil)
				if seen, took := f.takeHellos(), time.Since(began).Round(time.Second); seen != c.hellos || took != c.took {
					t.Errorf("the hellos %q took %s, want %q and %s", seen, took, c.hellos, c.took)
				}
				if failure != nil {
					if c.tls != "" || failure.Kind != event.ErrorTLS || strings.Contains(failure.Reply.Text, "ClientHello") != (c.limit == 0) {
						t.Errorf("Connect() failure = %+v", failure)
					}
					return
				}
				defer conn.Close(t.Context())
				if got := conn.Peer().TLS; c.tls == "" || !strings.HasPrefix(got, c.tls) || strings.HasSuffix(got, " verified") != (c.mode == route.TLSVerify) {
					t.Errorf("Peer().TLS = %q, want %q", got, c.tls)
				}
			})
		})
	}
}

func TestSmallHelloOffersTheSameVersionsAndCiphers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, roots := authority(t, "right.example")
		offers := make(chan *tls.ClientHelloInfo, 2)
		server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			offers <- hello
			return nil, nil
		}
		for _, limit := range []int{9000, 1400} {
			set, _ := (&firewall{how: "reset", limit: limit}).behind(server, roots, false)
			conn, failure := set.Site(target(route.TLSVerify, host("right.example", "192.0.2.1", 0)), Origin{}).Connect(t.Context(), nil)
			if failure != nil {
				t.Fatal(failure)
			}
			conn.Close(t.Context())
		}
		large, small := <-offers, <-offers
		if !slices.Equal(large.CipherSuites, small.CipherSuites) || !slices.Equal(large.SupportedVersions, small.SupportedVersions) {
			t.Errorf("the small ClientHello offers %+v, and the large one %+v", small, large)
		}
	})
}

func TestSmallHelloIsRememberedAndLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, roots := authority(t, "right.example")
		f := &firewall{how: "drop", limit: 1400}
		set, log := f.behind(server, roots, false)
		to := target(route.TLSVerify, host("right.example", "192.0.2.1", 0))
		limited, cancel := context.WithTimeout(t.Context(), 45*time.Second) // as in a next hop check
		defer cancel()
		trial := set.NewDiagnostic(to)
		conn, failure := trial.Connect(limited, nil, limit.Purpose{})
		if failure != nil || trial.Downgraded || f.takeHellos() != "Ls" {
			t.Fatalf("the trial's failure is %+v, and Downgraded is %t", failure, trial.Downgraded)
		}
		conn.Close(t.Context())
		for i, step := range []struct {
			wait   time.Duration
			limit  int
			hellos string
			lines  int
		}{
			{0, 1400, "s", 1},
			{smallHelloTTL / 2, 1400, "s", 1},
			{smallHelloTTL / 2, 1400, "Ls", 1},
			{smallHelloTTL, 9000, "L", 1},
			{0, 1400, "Ls", 2},
		} {
			time.Sleep(step.wait)
			synctest.Wait()
			f.limit = step.limit
			conn, failure := set.Site(to, Origin{}).Connect(t.Context(), nil)
			if failure != nil {
				t.Fatal(failure)
			}
			conn.Close(t.Context())
			if seen := f.takeHellos(); seen != step.hellos || strings.Count(log.String(), "ClientHello") != step.lines {
				t.Errorf("step %d: the hellos are %q, want %q; log:\n%s", i, seen, step.hellos, log)
			}
		}
	})
}
