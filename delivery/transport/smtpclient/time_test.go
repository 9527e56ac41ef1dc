package smtpclient

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/transport"
)

// The limits are those of RFC 5321, section 4.5.3.2.
func TestEachPhaseTimesOutAsSpecified(t *testing.T) {
	envelope := hello + "C: MAIL FROM:<me@us.example>\nC: RCPT TO:<a@them.example>\nC: DATA\n"
	chunking := strings.Replace(hello, "PIPELINING", "CHUNKING", 1) + "C: MAIL FROM:<me@us.example>\nS: 250 ok\nC: RCPT TO:<a@them.example>\nS: 250 ok\n"
	for name, c := range map[string]struct {
		lines string
		phase transport.Phase
		after time.Duration
	}{
		"greeting":              {"silence", transport.PhaseGreeting, 5 * time.Minute},
		"half a greeting":       {"S: 220-hi\nsilence", transport.PhaseGreeting, 5 * time.Minute},
		"EHLO":                  {"S: 220 hi\nC: EHLO us.example\nsilence", transport.PhaseHello, 5 * time.Minute},
		"MAIL":                  {envelope + "silence", transport.PhaseMail, 5 * time.Minute},
		"RCPT":                  {envelope + "S: 250 ok\nsilence", transport.PhaseRcpt, 5 * time.Minute},
		"DATA":                  {envelope + "S: 250 ok\nS: 250 ok\nsilence", transport.PhaseData, 2 * time.Minute},
		"a block":               {envelope + "S: 250 ok\nS: 250 ok\nS: 354 go\nhold", transport.PhaseContent, 3*time.Minute + time.Second},
		"the dot":               {envelope + "S: 250 ok\nS: 250 ok\nS: 354 go\nsilence", transport.PhaseDot, 10 * time.Minute},
		"a chunk":               {chunking + "silence", transport.PhaseContent, 3 * time.Minute},
		"a chunk that is stuck": {chunking + "hold", transport.PhaseContent, 3*time.Minute + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				ended := make(chan struct{})
				defer func() { <-ended }()
				go func() {
					defer close(ended)
					defer func() { _ = server.Close() }()
					play(t, server, strings.Split(strings.TrimSpace(c.lines), "\n"))
				}()
				start := time.Now()
				conn, err := Greet(context.Background(), client, Options{Hostname: "us.example", MinBDATBytes: 1 << 20})
				if err == nil {
					size := 100_000
					if c.lines == chunking+"silence" || c.lines == chunking+"hold" {
						size = 1 << 20
					}
					_, err = conn.Send(context.Background(), message(strings.Repeat("x\r\n", size/3+1), "a@them.example"))
				}
				var e *transport.Error
				if !errors.As(err, &e) || e.Phase != c.phase || !e.Timeout() || e.Local || time.Since(start).Truncate(time.Second) != c.after {
					t.Errorf("got %v after %v, want a timeout in phase %s after %v", err, time.Since(start), c.phase, c.after)
				}
			})
		})
	}
}

func TestEachPhaseGetsItsFullTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go func() {
			defer func() { _ = server.Close() }()
			for line := range strings.SplitSeq(strings.TrimSpace(hello), "\n") {
				time.Sleep(30 * time.Second)
				playLine(t, server, line)
			}
		}()
		start := time.Now()
		if _, err := Greet(context.Background(), client, Options{Hostname: "us.example"}); err != nil {
			t.Error(err)
		}
		if elapsed := time.Since(start); elapsed.Truncate(time.Second) != 2*time.Minute {
			t.Errorf("Greet() took %v, want 2m", elapsed)
		}
		_ = client.Close()
	})
}

// playLine performs one line of a script.
func playLine(t *testing.T, server net.Conn, line string) {
	verb, text, _ := strings.Cut(strings.TrimSpace(line), " ")
	if verb == "S:" {
		_, _ = server.Write([]byte(text + "\r\n"))
		return
	}
	buf := make([]byte, 1000)
	if n, err := server.Read(buf); err != nil || string(buf[:n]) != text+"\r\n" {
		t.Errorf("the client sent %q, %v, want %q", buf[:n], err, text)
	}
}
