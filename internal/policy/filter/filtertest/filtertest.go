// Package filtertest runs filters against servers that fail, and shows them messages.
package filtertest

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/internal/test/testenv"
	"quorumta/mail"
)

// Listen serves connections until the test ends, and returns where. What serve leaves open
// is closed.
func Listen(t testing.TB, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	var mu sync.Mutex
	var open []net.Conn
	all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // the test is over
			}
			mu.Lock()
			open = append(open, c)
			mu.Unlock()
			all.Go(func() {
				defer c.Close()
				serve(c)
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		mu.Lock()
		for _, c := range open {
			_ = c.Close()
		}
		mu.Unlock()
		all.Wait()
	})
	return l.Addr().String()
}

// Options are those of a filter that asks these servers.
func Options(t testing.TB, timeout time.Duration, servers ...string) filter.ServersOptions {
	return filter.ServersOptions{Name: t.Name(), Addresses: servers, Timeout: timeout, Log: slog.New(slog.DiscardHandler)}
}

// Mail is one from outside, to one recipient.
func Mail() *filter.Mail {
	from, _ := mail.ParseAddress("ann@sender.example")
	to, _ := mail.ParseAddress("bob@corp.example")
	return &filter.Mail{
		ID:       "tx1",
		Envelope: mail.Envelope{From: from, Recipients: []mail.Recipient{{Address: to}}},
		Client: filter.Client{
			IP: netip.MustParseAddr("192.0.2.7"), Port: 34567, Name: "mail.sender.example", Helo: "mail.sender.example",
			Listener: "mx", Hostname: "relay.corp.example",
		},
	}
}

// Show shows a message to a filter as a chain does that has no other.
func Show(t testing.TB, f filter.Filter, m *filter.Mail, content io.ReadSeeker) (filter.Finding, error) {
	t.Helper()
	found, err := Chain(t, filter.Chain{{Name: "x", Filter: f, Changes: true}}, m, content)
	if err != nil {
		return filter.Finding{}, err
	}
	return found.By["x"], nil
}

// Chain shows a message to a chain, in pieces as a client's arrive.
func Chain(t testing.TB, c filter.Chain, m *filter.Mail, content io.ReadSeeker) (*filter.Findings, error) {
	t.Helper()
	l, err := c.Begin(t.Context(), m, &policy.Facts{})
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = l.Close() }) // a new body is read by the test
	piece := make([]byte, 32<<10)
	if _, err := io.CopyBuffer(l, struct{ io.Reader }{content}, piece); err != nil {
		t.Fatal(err)
	}
	return l.Finish(t.Context(), func() (io.Reader, error) {
		_, err := content.Seek(0, io.SeekStart)
		return struct{ io.Reader }{content}, err
	})
}

// Faults has a filter meet servers that are dead, silent, deaf, or break off, and such as
// answer nonsense, or without an end. It has to say so in its time.
func Faults(t *testing.T, open func(filter.ServersOptions) filter.Filter) {
	const timeout = 2 * time.Second
	servers := map[string]func(net.Conn){
		"silent":               func(c net.Conn) { _, _ = io.Copy(io.Discard, c) },
		"closes at once":       func(net.Conn) {},
		"closes in the middle": func(c net.Conn) { _, _ = io.CopyN(io.Discard, c, 100_000) },
		"nonsense": func(c net.Conn) {
			_, _ = io.WriteString(c, "220 what do you want\r\n\r\n\x00")
			_, _ = io.Copy(io.Discard, c)
		},
		"without an end": func(c net.Conn) {
			go func() { _, _ = io.Copy(io.Discard, c) }()
			for _, err := io.WriteString(c, strings.Repeat("O", 10_000)); err == nil; {
				_, err = io.WriteString(c, strings.Repeat("O", 10_000))
			}
		},
	}
	for name, serve := range servers {
		for size, content := range map[string]string{"small": "Subject: a\r\n\r\nb\r\n", "large": "Subject: a\r\n\r\n" + strings.Repeat("a line of a text\r\n", 200_000)} {
			t.Run(name+", "+size, func(t *testing.T) {
				t.Parallel()
				began := time.Now()
				f := open(Options(t, timeout, Listen(t, serve)))
				found, err := Show(t, f, Mail(), strings.NewReader(content))
				if err == nil {
					t.Errorf("it has found %+v", found)
				}
				if took := time.Since(began); took > 20*timeout { // of a busy machine
					t.Errorf("it took %s", took)
				}
			})
		}
	}
	t.Run("dead", func(t *testing.T) {
		f := open(Options(t, timeout, testenv.Address(t).String()))
		if _, err := Show(t, f, Mail(), strings.NewReader("\r\n")); !errors.Is(err, filter.ErrAway) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("deaf", func(t *testing.T) {
		t.Parallel()
		over := make(chan struct{})
		f := open(Options(t, timeout, Listen(t, func(net.Conn) { <-over })))
		t.Cleanup(func() { close(over) })
		if _, err := Show(t, f, Mail(), strings.NewReader(strings.Repeat("a line of a text\r\n", 2_000_000))); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}
