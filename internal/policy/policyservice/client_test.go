package policyservice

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

	"quorumta/internal/policy"
	"quorumta/mail"
)

// service is a policy service. It answers as the sender says: "ann" gets "DUNNO ann".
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

// hangUp ends all connections, and reports how many there were.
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
		told := map[string]string{}
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return
			}
			name, value, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
			if !ok {
				break
			}
			told[name] = value
		}
		s.mu.Lock()
		s.seen = append(s.seen, told)
		s.mu.Unlock()
		answer := "action=DUNNO " + told["sender"] + "\n\n"
		switch told["sender"] {
		case "silent":
			_, _ = io.Copy(io.Discard, r)
			return
		case "closes":
			return
		case "junk":
			answer = "hello\n\n"
		case "twice":
			answer += "action=REJECT\n\n"
		case "long":
			answer = "action=" + strings.Repeat("x", 1<<20)
		}
		if _, err := io.WriteString(c, answer); err != nil {
			return
		}
	}
}

// from are attributes with a sender.
func from(sender string) []Attribute { return []Attribute{{"sender", sender}} }

// TestAsk: a service is asked over one connection again and again, and over a new one where it
// has ended that.
func TestAsk(t *testing.T) {
	for _, network := range []string{"tcp", "unix"} {
		address := "127.0.0.1:0"
		if network == "unix" {
			address = filepath.Join(t.TempDir(), "service")
		}
		s := serve(t, network, address)
		c := New()
		defer c.Close()
		for range 2 {
			for _, sender := range []string{"ann", "a\nsender=b"} {
				answer, err := c.Query(t.Context(), s.Addr().String(), from(sender))
				if want := "DUNNO " + strings.ReplaceAll(sender, "\n", "?"); answer != want || err != nil {
					t.Errorf("%q, %v; want %q", answer, err, want)
				}
			}
			if n := s.hangUp(); n != 1 {
				t.Errorf("%d connections", n)
			}
		}
	}
}

// An answer that nobody has asked for is not the next client's.
func TestAnswerTooMany(t *testing.T) {
	s, c := serve(t, "tcp", "127.0.0.1:0"), New()
	defer c.Close()
	for _, sender := range []string{"ann", "twice", "bob", "twice", "twice"} {
		if answer, err := c.Query(t.Context(), s.Addr().String(), from(sender)); answer != "DUNNO "+sender || err != nil {
			t.Errorf("%q about %s, %v", answer, sender, err)
		}
	}
}

// TestFailures: what a service does wrong is an error that names it, and another one is asked.
func TestFailures(t *testing.T) {
	s := serve(t, "tcp", "127.0.0.1:0")
	other := serve(t, "tcp", "127.0.0.1:0")
	c := New()
	defer c.Close()
	for sender, want := range map[string]string{"closes": "without a response", "junk": `invalid response "hello"`, "long": "too long"} {
		if _, err := c.Query(t.Context(), s.Addr().String(), from(sender)); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), s.Addr().String()) {
			t.Errorf("%s: %v", sender, err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := c.Query(ctx, s.Addr().String(), from("silent")); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("silent: %v", err)
	}
	for _, server := range []string{"", "127.0.0.1", "unix:relative", "inet:host"} {
		if _, err := c.Query(t.Context(), server, from("ann")); err == nil {
			t.Errorf("%q is a server", server)
		}
	}
	gone := filepath.Join(t.TempDir(), "gone")
	for range 2 {
		if answer, err := c.Query(t.Context(), "unix:"+gone+", inet:"+other.Addr().String(), from("ann")); answer != "DUNNO ann" || err != nil {
			t.Errorf("%q, %v", answer, err)
		}
	}
	if list := c.orderServers([]string{"unix:" + gone, "b"}); !slices.Equal(list, []string{"b", "unix:" + gone}) {
		t.Errorf("a server that fails is asked first: %q", list)
	}
}

// TestManyAtOnce: sessions do not get each other's answers.
func TestManyAtOnce(t *testing.T) {
	s := serve(t, "tcp", "127.0.0.1:0")
	c := New()
	defer c.Close()
	var all sync.WaitGroup
	for i := range 30 {
		all.Go(func() {
			for range 10 {
				sender := fmt.Sprint(i)
				if answer, err := c.Query(t.Context(), s.Addr().String(), from(sender)); answer != "DUNNO "+sender || err != nil {
					t.Errorf("%s: %q, %v", sender, answer, err)
				}
			}
		})
	}
	all.Wait()
	if n := len(c.idle[s.Addr().String()]); n > maxIdle {
		t.Errorf("%d connections are kept", n)
	}
}

// TestAttributes: services are told what Postfix tells them, in each stage.
func TestAttributes(t *testing.T) {
	told := func(f *policy.Facts) map[string]string {
		m := map[string]string{}
		for _, a := range Attributes(f) {
			m[a.Name] = a.Value
		}
		return m
	}
	f := &policy.Facts{
		ClientIP: netip.MustParseAddr("::ffff:192.0.2.1"), Helo: "client.example", Login: "ann", Size: 500, Recipients: 2,
		Fields: policy.Fields{
			Inquiry: policy.NewInquiry(t.Context(), time.Second, nil), Name: func() (string, error) { return "mx.example", nil },
			Connection: func() policy.Connection {
				return policy.Connection{Port: 4711, Server: netip.MustParseAddrPort("192.0.2.9:25"), TLS: "TLSv1.3", Cipher: "TLS_AES_128_GCM_SHA256", Mechanism: "PLAIN"}
			},
		},
	}
	got := told(f)
	for name, want := range map[string]string{
		"request": "smtpd_access_policy", "protocol_state": "CONNECT", "protocol_name": "ESMTP", "client_address": "192.0.2.1", "client_name": "mx.example",
		"client_port": "4711", "server_address": "192.0.2.9", "server_port": "25", "helo_name": "client.example", "sasl_username": "ann", "sasl_method": "PLAIN",
		"encryption_protocol": "TLSv1.3", "encryption_keysize": "128", "size": "500", "recipient_count": "0", "sender": "", "instance": f.Inquiry.ID(),
	} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
	f.Rcpt = mail.Address{Local: "bob", Domain: "example.org"}
	if got := told(f); got["protocol_state"] != "RCPT" || got["recipient"] != "bob@example.org" || got["instance"] != f.Inquiry.ID() {
		t.Errorf("at RCPT: %v", got)
	}
	f.Content = &policy.Content{}
	if got := told(f); got["protocol_state"] != "END-OF-MESSAGE" || got["recipient_count"] != "2" {
		t.Errorf("with content: %v", got)
	}
	if got := told(&policy.Facts{}); got["client_name"] != "unknown" || got["client_address"] != "" || got["client_port"] != "" || got["encryption_keysize"] != "0" {
		t.Errorf("of a program on this machine: %v", got)
	}
}
