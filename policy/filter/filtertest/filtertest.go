// Package filtertest provides test helpers that run filters against real and faulty servers.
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

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
)

// Listen serves connections on a loopback port until the test ends, and returns its address. Each connection
// is closed when serve returns.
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
				return // the test has ended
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

// Options returns filter options for the given servers.
func Options(t testing.TB, timeout time.Duration, servers ...string) filter.ServersOptions {
	return filter.ServersOptions{Name: t.Name(), Addresses: servers, Timeout: timeout, Log: slog.New(slog.DiscardHandler)}
}

// SampleMail returns a sample transaction from a remote client to one recipient.
func SampleMail() *filter.Mail {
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

// Scan scans a message with a chain that contains only f.
func Scan(t testing.TB, f filter.Filter, m *filter.Mail, content io.ReadSeeker) (filter.Finding, error) {
	t.Helper()
	found, err := ScanChain(t, filter.Chain{{Name: "x", Filter: f, Modifies: true}}, m, content)
	if err != nil {
		return filter.Finding{}, err
	}
	return found.ByFilter["x"], nil
}

// ScanChain scans a message with c, writing it in chunks as a session does.
func ScanChain(t testing.TB, c filter.Chain, m *filter.Mail, content io.ReadSeeker) (*filter.Findings, error) {
	t.Helper()
	l, err := c.Begin(t.Context(), m, &policy.Input{})
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = l.Close() }) // the test may still read a replacement body
	piece := make([]byte, 32<<10)
	if _, err := io.CopyBuffer(l, struct{ io.Reader }{content}, piece); err != nil {
		t.Fatal(err)
	}
	return l.Finish(t.Context(), func() (io.Reader, error) {
		_, err := content.Seek(0, io.SeekStart)
		return struct{ io.Reader }{content}, err
	})
}

// CheckFailures checks that a filter fails within its timeout against servers that are down, silent, not reading,
// closing early, or sending invalid or endless responses.
func CheckFailures(t *testing.T, open func(filter.ServersOptions) filter.Filter) {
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
		for size, content := range map[string]string{
			"small": "Subject: a\r\n\r\nb\r\n", "large": "Subject: a\r\n\r\n" + strings.Repeat("a line of a text\r\n", 200_000),
		} {
			t.Run(name+", "+size, func(t *testing.T) {
				t.Parallel()
				start := time.Now()
				f := open(Options(t, timeout, Listen(t, serve)))
				found, err := Scan(t, f, SampleMail(), strings.NewReader(content))
				if err == nil {
					t.Errorf("Show() = %+v, nil; want an error", found)
				}
				if elapsed := time.Since(start); elapsed > 20*timeout { // allow for a busy machine
					t.Errorf("Show() took %s, want it to end near the timeout", elapsed)
				}
			})
		}
	}
	t.Run("dead", func(t *testing.T) {
		f := open(Options(t, timeout, testenv.ReserveAddress(t).String()))
		if _, err := Scan(t, f, SampleMail(), strings.NewReader("\r\n")); !errors.Is(err, filter.ErrUnavailable) {
			t.Errorf("Show() error = %v, want ErrAway", err)
		}
	})
	t.Run("deaf", func(t *testing.T) {
		t.Parallel()
		done := make(chan struct{})
		f := open(Options(t, timeout, Listen(t, func(net.Conn) { <-done })))
		t.Cleanup(func() { close(done) })
		if _, err := Scan(t, f, SampleMail(), strings.NewReader(strings.Repeat("a line of a text\r\n", 2_000_000))); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Show() error = %v, want a timeout", err)
		}
	})
}
