package filter

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// service is a fake policy service. Its response depends on the sender: "ann" gets "DUNNO ann".
type service struct {
	net.Listener
	mu    sync.Mutex
	seen  []map[string]string
	conns []net.Conn
}

func serve(t *testing.T, network, address string) *service {
	t.Helper()
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	s := &service{Listener: l}
	var all sync.WaitGroup
	all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s.mu.Lock()
			s.conns = append(s.conns, c)
			s.mu.Unlock()
			all.Go(func() { s.speak(c) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		s.hangUp()
		all.Wait()
	})
	return s
}

// hangUp closes all connections and returns their number.
func (s *service) hangUp() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.conns)
	for _, c := range s.conns {
		_ = c.Close()
	}
	s.conns = nil
	return n
}

func (s *service) speak(c net.Conn) {
	defer func() { _ = c.Close() }()
	r := bufio.NewReader(c)
	for {
		reported := map[string]string{}
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return
			}
			name, value, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
			if !ok {
				break
			}
			reported[name] = value
		}
		s.mu.Lock()
		s.seen = append(s.seen, reported)
		s.mu.Unlock()
		response := "action=DUNNO " + reported["sender"] + "\n\n"
		switch reported["sender"] {
		case "silent":
			_, _ = io.Copy(io.Discard, r)
			return
		case "closes":
			return
		case "junk":
			response = "hello\n\n"
		case "twice":
			response += "action=REJECT\n\n"
		case "long":
			response = "action=" + strings.Repeat("x", 1<<20)
		}
		if _, err := io.WriteString(c, response); err != nil {
			return
		}
	}
}

// from returns attributes with only a sender.
func from(sender string) []PolicyAttribute { return []PolicyAttribute{{"sender", sender}} }

func TestConnectionsAreReusedAndReplaced(t *testing.T) {
	for _, network := range []string{"tcp", "unix"} {
		address := "127.0.0.1:0"
		if network == "unix" {
			address = filepath.Join(t.TempDir(), "service")
		}
		s := serve(t, network, address)
		c := NewPolicyClient()
		defer c.Close()
		for range 2 {
			for _, sender := range []string{"ann", "a\nsender=b"} {
				response, err := c.Query(t.Context(), s.Addr().String(), from(sender))
				if want := "DUNNO " + strings.ReplaceAll(sender, "\n", "?"); response != want || err != nil {
					t.Errorf("Query() = %q, %v; want %q", response, err, want)
				}
			}
			if n := s.hangUp(); n != 1 {
				t.Errorf("the client opened %d connections, want 1", n)
			}
		}
	}
}

func TestExtraResponseDoesNotAffectNextQuery(t *testing.T) {
	s, c := serve(t, "tcp", "127.0.0.1:0"), NewPolicyClient()
	defer c.Close()
	for _, sender := range []string{"ann", "twice", "bob", "twice", "twice"} {
		if response, err := c.Query(t.Context(), s.Addr().String(), from(sender)); response != "DUNNO "+sender || err != nil {
			t.Errorf("Query() = %q for %s, %v; want DUNNO with that sender", response, sender, err)
		}
	}
}

func TestFailuresNameTheServerAndFailOver(t *testing.T) {
	s := serve(t, "tcp", "127.0.0.1:0")
	other := serve(t, "tcp", "127.0.0.1:0")
	c := NewPolicyClient()
	defer c.Close()
	for sender, want := range map[string]string{"closes": "without a response", "junk": `invalid response "hello"`, "long": "too long"} {
		if _, err := c.Query(t.Context(), s.Addr().String(), from(sender)); err == nil ||
			!strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), s.Addr().String()) {
			t.Errorf("%s: Query() error = %v, want %q and the server's address", sender, err, want)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := c.Query(ctx, s.Addr().String(), from("silent")); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("silent server: Query() error = %v, want a timeout", err)
	}
	for _, server := range []string{"", "127.0.0.1", "unix:relative", "inet:host"} {
		if _, err := c.Query(t.Context(), server, from("ann")); err == nil {
			t.Errorf("Query() accepted the server %q, want an error", server)
		}
	}
	gone := filepath.Join(t.TempDir(), "gone")
	for range 2 {
		if response, err := c.Query(t.Context(), "unix:"+gone+", inet:"+other.Addr().String(), from("ann")); response != "DUNNO ann" || err != nil {
			t.Errorf("Query() = %q, %v; want DUNNO ann from the second server", response, err)
		}
	}
	if list := c.orderServers([]string{"unix:" + gone, "b"}); !slices.Equal(list, []string{"b", "unix:" + gone}) {
		t.Errorf("orderServers() = %q, want the failed server last", list)
	}
}

func TestConcurrentQueriesGetOwnResponses(t *testing.T) {
	s := serve(t, "tcp", "127.0.0.1:0")
	c := NewPolicyClient()
	defer c.Close()
	var all sync.WaitGroup
	for i := range 30 {
		all.Go(func() {
			for range 10 {
				sender := fmt.Sprint(i)
				if response, err := c.Query(t.Context(), s.Addr().String(), from(sender)); response != "DUNNO "+sender || err != nil {
					t.Errorf("Query() for %s = %q, %v; want DUNNO with that sender", sender, response, err)
				}
			}
		})
	}
	all.Wait()
	if n := len(c.idle[s.Addr().String()]); n > maxIdlePolicyConns {
		t.Errorf("%d idle connections, want at most %d", n, maxIdlePolicyConns)
	}
}

func TestAttributesMatchPostfixInEachStage(t *testing.T) {
	reported := func(f *policy.Input) map[string]string {
		m := map[string]string{}
		for _, a := range PolicyAttributes(f) {
			m[a.Name] = a.Value
		}
		return m
	}
	f := &policy.Input{
		ClientIP: netip.MustParseAddr("::ffff:192.0.2.1"), Helo: "client.example", Login: "ann", Size: 500, Recipients: 2,
		Queries: policy.NewQueryCache(t.Context(), time.Second, nil), LookupClientName: func() (string, error) { return "mx.example", nil },
		Connection: func() policy.Connection {
			return policy.Connection{
				Port: 4711, Server: netip.MustParseAddrPort("192.0.2.9:25"), TLS: "TLSv1.3", Cipher: "TLS_AES_128_GCM_SHA256", Mechanism: "PLAIN",
			}
		},
	}
	got := reported(f)
	for name, want := range map[string]string{
		"request": "smtpd_access_policy", "protocol_state": "CONNECT", "protocol_name": "ESMTP", "client_address": "192.0.2.1", "client_name": "mx.example",
		"client_port": "4711", "server_address": "192.0.2.9", "server_port": "25",
		"helo_name": "client.example", "sasl_username": "ann", "sasl_method": "PLAIN",
		"encryption_protocol": "TLSv1.3", "encryption_keysize": "128", "size": "500", "recipient_count": "0", "sender": "", "instance": f.Queries.ID(),
	} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
	f.Rcpt = mail.Address{Local: "bob", Domain: "example.org"}
	if got := reported(f); got["protocol_state"] != "RCPT" || got["recipient"] != "bob@example.org" || got["instance"] != f.Queries.ID() {
		t.Errorf("Attributes() at RCPT = %v, want state RCPT, the recipient and the same instance", got)
	}
	f.Content = &policy.Content{}
	if got := reported(f); got["protocol_state"] != "END-OF-MESSAGE" || got["recipient_count"] != "2" {
		t.Errorf("Attributes() with content = %v, want END-OF-MESSAGE and 2 recipients", got)
	}
	if got := reported(&policy.Input{}); got["client_name"] != "unknown" ||
		got["client_address"] != "" || got["client_port"] != "" || got["encryption_keysize"] != "0" {
		t.Errorf("Attributes() for a local program = %v, want an unknown client without address, port or TLS", got)
	}
}
