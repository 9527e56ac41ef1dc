package smtpclient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/delivery/transport"
)

// chunkServer is a server with CHUNKING. It replies to the nth BDAT (from 1) with the result of answer;
// "close" closes the connection.
type chunkServer struct {
	offers  string // additional lines of the EHLO reply
	respond func(n int, size int, last bool) string

	mu       sync.Mutex
	content  strings.Builder
	received strings.Builder // the commands received, one per line
	chunks   int
}

// open starts the server and greets it.
func (s *chunkServer) open(t *testing.T, o Options) *Conn {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		nc, err := l.Accept()
		if err != nil {
			return
		}
		defer func() { _ = nc.Close() }()
		s.serve(nc)
	}()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = nc.Close(), l.Close()
		<-done
	})
	o.Hostname = "us.example"
	c, err := Greet(context.Background(), nc, o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (s *chunkServer) serve(nc net.Conn) {
	in := bufio.NewReader(nc)
	respond := func(text string) { _, _ = io.WriteString(nc, text+"\r\n") }
	respond("220 them")
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimSuffix(line, "\r\n")
		words := strings.Fields(line)
		s.mu.Lock()
		s.received.WriteString(line + "\n")
		s.mu.Unlock()
		switch words[0] {
		case "EHLO", "LHLO":
			respond("250-them\r\n" + s.offers + "250 CHUNKING")
		case "DATA":
			respond("354 go")
			for line != ".\r\n" && err == nil {
				line, err = in.ReadString('\n')
			}
			respond("250 taken")
		case "BDAT":
			size, _ := strconv.Atoi(words[1])
			chunk := make([]byte, size)
			_, _ = io.ReadFull(in, chunk)
			s.mu.Lock()
			s.content.Write(chunk)
			s.chunks++
			n := s.chunks
			s.mu.Unlock()
			reply := s.respond(n, size, len(words) > 2)
			if reply == "close" {
				return
			}
			respond(reply)
		default:
			respond("250 ok")
		}
	}
}

// seen returns the number of chunks, their content and all commands received so far.
func (s *chunkServer) seen() (chunks int, content, received string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chunks, s.content.String(), s.received.String()
}

func acceptChunk(int, int, bool) string { return "250 ok" }

// large is content of several chunks.
var large = strings.Repeat(strings.Repeat("x", 70)+"\r\n.\r\n", 60_000)

func TestLargeContentIsSentWithBDAT(t *testing.T) {
	for name, offers := range map[string]string{"pipelined": "250-PIPELINING\r\n", "one by one": ""} {
		t.Run(name, func(t *testing.T) {
			for _, content := range []string{large, large + "the end", "a\nb\rc\r\r\n" + large, "small"} {
				s := &chunkServer{offers: offers, respond: acceptChunk}
				c := s.open(t, Options{})
				m := message(content, "a@them.example")
				checked := 0
				m.BeforeDot = func() error { checked, _, _ = s.seen(); return nil }
				res, err := c.Send(context.Background(), m)
				if err != nil || !res.Final.Positive() || !res.DotSent || res.SentBytes != m.Size {
					t.Fatalf("Send() = %+v, %v, want the whole message accepted", res, err)
				}
				want := content
				switch {
				case content == "small":
					want = "" // by DATA
				case strings.HasPrefix(content, "a"):
					want = "a\r\nb\r\nc\r\n\r\n" + large
				case !strings.HasSuffix(content, "\n"):
					want += "\r\n"
				}
				chunks, got, _ := s.seen()
				if got != want {
					t.Errorf("%d octets arrived, want %d", len(got), len(want))
				}
				if want != "" && checked != chunks-1 {
					t.Errorf("the fencing check ran after %d of %d chunks, want it just before the last", checked, chunks)
				}
				c.Quit(context.Background())
				_, _, received := s.seen()
				if chunked := content != "small"; strings.Contains(received, "BDAT 0 LAST\nQUIT") != chunked || strings.Contains(received, "DATA") == chunked {
					t.Errorf("want BDAT for large content and DATA otherwise; commands: %s", received)
				}
			}
		})
	}
}

func TestBDATDependsOnSizeAndOptions(t *testing.T) {
	for _, c := range []struct {
		name   string
		from   int64
		plain  bool
		size   int
		chunks bool
	}{
		{"small", 0, false, defaultMinBDATBytes - 1, false},
		{"large", 0, false, defaultMinBDATBytes, true},
		{"large, again", 0, true, defaultMinBDATBytes, false},
		{"never", -1, false, defaultMinBDATBytes, false},
		{"from 10", 10, false, 10, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &chunkServer{respond: acceptChunk}
			conn := s.open(t, Options{MinBDATBytes: c.from})
			m := message(strings.Repeat("x", c.size), "a@them.example")
			m.NoChunking = c.plain
			if res, err := conn.Send(context.Background(), m); err != nil || !res.Final.Positive() {
				t.Fatalf("Send() = %+v, %v, want success", res, err)
			}
			if chunks, _, _ := s.seen(); chunks > 0 != c.chunks {
				t.Errorf("got %d chunks, want BDAT: %v", chunks, c.chunks)
			}
		})
	}
}

func TestRejectedChunkFailsMessageAndKeepsConnection(t *testing.T) {
	for _, at := range []int{2, 68, 69} { // the last content is in chunk 69
		s := &chunkServer{offers: "250-PIPELINING\r\n"}
		var next atomic.Bool
		s.respond = func(n, _ int, _ bool) string {
			switch {
			case next.Load():
				return "250 ok"
			case n == at:
				return "552 5.3.4 too much"
			case n > at:
				return "503 5.5.1 it was refused"
			}
			return "250 ok"
		}
		c := s.open(t, Options{})
		res, err := c.Send(context.Background(), message(large, "a@them.example"))
		if err != nil || res.Final.Enhanced != "5.3.4" || res.DotSent {
			t.Fatalf("chunk %d rejected: Send() = %+v, %v, want 5.3.4 without Dot", at, res, err)
		}
		if chunks, _, _ := s.seen(); at == 2 && chunks > at+maxPipelinedChunks+1 {
			t.Errorf("%d chunks were sent, want at most chunksAhead+1 after the rejected one", chunks)
		}
		next.Store(true)
		for _, content := range []string{"small", large} {
			if res, err = c.Send(context.Background(), message(content, "a@them.example")); err != nil || !res.Final.Positive() {
				t.Fatalf("next Send() = %+v, %v, want success", res, err)
			}
		}
		if _, _, received := s.seen(); strings.Count(received, "RSET") != 1 || strings.Count(received, "DATA") != 1 ||
			strings.Count(received, "EHLO") != 2 || strings.Count(received, "LAST") != 1 {
			t.Errorf("want one RSET, DATA and LAST and two EHLO; commands: %s", received)
		}
	}
}

func TestFailureDuringBDATReportsPhaseAndDot(t *testing.T) {
	stale := errors.New("stale")
	for name, c := range map[string]struct {
		resp   func(n, size int, last bool) string
		change func(*transport.Message)
		phase  transport.Phase
		ours   bool
		dot    bool
		is     error
	}{
		"closed in content": {resp: at(3, "close"), phase: transport.PhaseContent},
		"421 in content":    {resp: at(3, "421 bye"), phase: transport.PhaseContent},
		"BDAT not known":    {resp: at(1, "500 what?"), phase: transport.PhaseContent, is: transport.ErrProtocol},
		"closed at LAST":    {resp: atLast("close"), phase: transport.PhaseDot, dot: true},
		"junk at LAST":      {resp: atLast("junk"), phase: transport.PhaseDot, dot: true, is: transport.ErrProtocol},
		"silence":           {resp: atLast("251-more to come"), phase: transport.PhaseDot, dot: true},
		"the look": {
			resp: acceptChunk, change: func(m *transport.Message) { m.BeforeDot = func() error { return stale } },
			phase: transport.PhaseContent, ours: true, is: stale,
		},
		"the content": {
			resp: acceptChunk, change: func(m *transport.Message) { m.Content = io.MultiReader(m.Content, errReader{stale}) },
			phase: transport.PhaseContent, ours: true, is: stale,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &chunkServer{offers: "250-PIPELINING\r\n", respond: c.resp}
			conn := s.open(t, Options{Timeouts: Timeouts{Dot: 100 * time.Millisecond}})
			m := message(large, "a@them.example")
			if c.change != nil {
				c.change(m)
			}
			res, err := conn.Send(context.Background(), m)
			var e *transport.Error
			if !errors.As(err, &e) || e.Phase != c.phase || e.Local != c.ours || res.DotSent != c.dot || c.is != nil && !errors.Is(err, c.is) {
				t.Fatalf("Send() = %+v, %v, want phase %v, Ours %v, Dot %v", res, err, c.phase, c.ours, c.dot)
			}
			if !conn.Closed() {
				t.Error("the connection is still open after the failure")
			}
			if _, _, received := s.seen(); !c.dot && strings.Contains(received, "LAST") {
				t.Errorf("BDAT LAST was sent although Dot is false; commands: %s", received)
			}
		})
	}
}

func at(chunk int, reply string) func(int, int, bool) string {
	return func(n, _ int, _ bool) string {
		if n == chunk {
			return reply
		}
		return fmt.Sprintf("250 chunk %d", n)
	}
}

func atLast(reply string) func(int, int, bool) string {
	return func(_, _ int, last bool) string {
		if last {
			return reply
		}
		return "250 ok"
	}
}

func TestReusedConnectionSendsEHLOBeforeBDAT(t *testing.T) {
	again := strings.Repeat("x\r\n", 2*defaultMinBDATBytes/3+1)
	for name, c := range map[string]struct {
		hello    string // the reply to later EHLO commands
		received string // the commands from the second message on
		size     int64  // the SIZE limit afterward
		is       error
	}{
		"as before": {"250-them\r\n250-PIPELINING\r\n250 CHUNKING\r\n", "EHLO MAIL RCPT BDAT BDAT EHLO MAIL RCPT BDAT BDAT", 0, nil},
		"another size": {
			"250-them\r\n250-PIPELINING\r\n250-SIZE 9999999\r\n250 CHUNKING\r\n", "EHLO MAIL RCPT BDAT BDAT EHLO MAIL RCPT BDAT BDAT", 9999999, nil,
		},
		"refused":         {"503 5.5.1 we have met\r\n", "EHLO MAIL RCPT DATA MAIL RCPT DATA", 0, nil},
		"not its answer":  {"250 ok\r\n", "EHLO", 0, transport.ErrProtocol},
		"nor is this one": {"250-ok\r\n250 taken\r\n", "EHLO", 0, transport.ErrProtocol},
		"it leaves":       {"421 bye\r\nclose", "EHLO", 0, io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			s := &tableServer{replies: map[string]string{"EHLO 2": c.hello, "EHLO 3": c.hello}}
			conn := s.open(t, Options{})
			if _, err := conn.Send(context.Background(), message("small\r\n", "a@them.example")); err != nil {
				t.Fatal(err)
			}
			var err error
			for n := 0; n < 2 && err == nil; n++ {
				var res transport.Result
				res, err = conn.Send(context.Background(), message(again, "a@them.example"))
				if (err == nil) != (c.is == nil) || res.DotSent != (err == nil) || res.Final.Positive() != res.DotSent || conn.Closed() == res.DotSent {
					t.Fatalf("Send() = %+v, %v, want success: %v", res, err, c.is == nil)
				}
			}
			if c.is == transport.ErrProtocol && !errors.Is(err, c.is) || err == nil && conn.Extensions().MaxSize != c.size {
				t.Errorf("got error %v and extensions %+v, want %v and size %d", err, conn.Extensions(), c.is, c.size)
			}
			conn.Close()
			<-s.done
			if received := verbs(s.received[4:]); received != c.received {
				t.Errorf("commands = %s, want %s", received, c.received)
			}
		})
	}
}

// verbs returns the verbs of the commands. Consecutive BDAT commands count as one, except for BDAT LAST.
func verbs(received []string) string {
	var list []string
	for i, line := range received {
		verb, _, _ := strings.Cut(line, " ")
		if verb == "BDAT" && i > 0 && strings.HasPrefix(received[i-1], "BDAT") && !strings.HasSuffix(line, "LAST") {
			continue
		}
		list = append(list, verb)
	}
	return strings.Join(list, " ")
}
