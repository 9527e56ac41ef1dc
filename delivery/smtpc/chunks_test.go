package smtpc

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
	offers string // additional lines of the EHLO reply
	answer func(n int, size int, last bool) string

	mu      sync.Mutex
	content strings.Builder
	said    strings.Builder // the commands received, one per line
	chunks  int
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
	say := func(text string) { _, _ = io.WriteString(nc, text+"\r\n") }
	say("220 them")
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimSuffix(line, "\r\n")
		words := strings.Fields(line)
		s.mu.Lock()
		s.said.WriteString(line + "\n")
		s.mu.Unlock()
		switch words[0] {
		case "EHLO", "LHLO":
			say("250-them\r\n" + s.offers + "250 CHUNKING")
		case "DATA":
			say("354 go")
			for line != ".\r\n" && err == nil {
				line, err = in.ReadString('\n')
			}
			say("250 taken")
		case "BDAT":
			size, _ := strconv.Atoi(words[1])
			chunk := make([]byte, size)
			_, _ = io.ReadFull(in, chunk)
			s.mu.Lock()
			s.content.Write(chunk)
			s.chunks++
			n := s.chunks
			s.mu.Unlock()
			reply := s.answer(n, size, len(words) > 2)
			if reply == "close" {
				return
			}
			say(reply)
		default:
			say("250 ok")
		}
	}
}

// seen returns the number of chunks, their content and all commands received so far.
func (s *chunkServer) seen() (chunks int, content, said string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chunks, s.content.String(), s.said.String()
}

func acceptChunk(int, int, bool) string { return "250 ok" }

// large is content of several chunks.
var large = strings.Repeat(strings.Repeat("x", 70)+"\r\n.\r\n", 60_000)

func TestLargeContentIsSentWithBDAT(t *testing.T) {
	for name, offers := range map[string]string{"pipelined": "250-PIPELINING\r\n", "one by one": ""} {
		t.Run(name, func(t *testing.T) {
			for _, content := range []string{large, large + "the end", "a\nb\rc\r\r\n" + large, "small"} {
				s := &chunkServer{offers: offers, answer: acceptChunk}
				c := s.open(t, Options{})
				m := message(content, "a@them.example")
				looked := 0
				m.BeforeDot = func() error { looked, _, _ = s.seen(); return nil }
				res, err := c.Send(context.Background(), m)
				if err != nil || !res.Final.Positive() || !res.Dot || res.Sent != m.Size {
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
				if want != "" && looked != chunks-1 {
					t.Errorf("the fencing check ran after %d of %d chunks, want it just before the last", looked, chunks)
				}
				c.Quit(context.Background())
				_, _, said := s.seen()
				if chunked := content != "small"; strings.Contains(said, "BDAT 0 LAST\nQUIT") != chunked || strings.Contains(said, "DATA") == chunked {
					t.Errorf("want BDAT for large content and DATA otherwise; commands: %s", said)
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
		{"small", 0, false, defaultChunked - 1, false},
		{"large", 0, false, defaultChunked, true},
		{"large, again", 0, true, defaultChunked, false},
		{"never", -1, false, defaultChunked, false},
		{"from 10", 10, false, 10, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &chunkServer{answer: acceptChunk}
			conn := s.open(t, Options{Chunked: c.from})
			m := message(strings.Repeat("x", c.size), "a@them.example")
			m.Plain = c.plain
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
		s.answer = func(n, _ int, _ bool) string {
			switch {
			case next.Load():
			case n == at:
				return "552 5.3.4 too much"
			case n > at:
				return "503 5.5.1 it was refused"
			}
			return "250 ok"
		}
		c := s.open(t, Options{})
		res, err := c.Send(context.Background(), message(large, "a@them.example"))
		if err != nil || res.Final.Enhanced != "5.3.4" || res.Dot {
			t.Fatalf("chunk %d rejected: Send() = %+v, %v, want 5.3.4 without Dot", at, res, err)
		}
		if chunks, _, _ := s.seen(); at == 2 && chunks > at+chunksAhead+1 {
			t.Errorf("%d chunks were sent, want at most chunksAhead+1 after the rejected one", chunks)
		}
		next.Store(true)
		for _, content := range []string{"small", large} {
			if res, err = c.Send(context.Background(), message(content, "a@them.example")); err != nil || !res.Final.Positive() {
				t.Fatalf("next Send() = %+v, %v, want success", res, err)
			}
		}
		if _, _, said := s.seen(); strings.Count(said, "RSET") != 1 || strings.Count(said, "DATA") != 1 || strings.Count(said, "EHLO") != 2 || strings.Count(said, "LAST") != 1 {
			t.Errorf("want one RSET, DATA and LAST and two EHLO; commands: %s", said)
		}
	}
}

func TestFailureDuringBDATReportsPhaseAndDot(t *testing.T) {
	stale := errors.New("stale")
	for name, c := range map[string]struct {
		answer func(n, size int, last bool) string
		change func(*transport.Message)
		phase  transport.Phase
		ours   bool
		dot    bool
		is     error
	}{
		"closed in content": {answer: at(3, "close"), phase: transport.PhaseContent},
		"421 in content":    {answer: at(3, "421 bye"), phase: transport.PhaseContent},
		"BDAT not known":    {answer: at(1, "500 what?"), phase: transport.PhaseContent, is: transport.ErrProtocol},
		"closed at LAST":    {answer: atLast("close"), phase: transport.PhaseDot, dot: true},
		"junk at LAST":      {answer: atLast("junk"), phase: transport.PhaseDot, dot: true, is: transport.ErrProtocol},
		"silence":           {answer: atLast("251-more to come"), phase: transport.PhaseDot, dot: true},
		"the look":          {answer: acceptChunk, change: func(m *transport.Message) { m.BeforeDot = func() error { return stale } }, phase: transport.PhaseContent, ours: true, is: stale},
		"the content":       {answer: acceptChunk, change: func(m *transport.Message) { m.Content = io.MultiReader(m.Content, errReader{stale}) }, phase: transport.PhaseContent, ours: true, is: stale},
	} {
		t.Run(name, func(t *testing.T) {
			s := &chunkServer{offers: "250-PIPELINING\r\n", answer: c.answer}
			conn := s.open(t, Options{Timeouts: Timeouts{Dot: 100 * time.Millisecond}})
			m := message(large, "a@them.example")
			if c.change != nil {
				c.change(m)
			}
			res, err := conn.Send(context.Background(), m)
			var e *transport.Error
			if !errors.As(err, &e) || e.Phase != c.phase || e.Ours != c.ours || res.Dot != c.dot || c.is != nil && !errors.Is(err, c.is) {
				t.Fatalf("Send() = %+v, %v, want phase %v, Ours %v, Dot %v", res, err, c.phase, c.ours, c.dot)
			}
			if !conn.Closed() {
				t.Error("the connection is still open after the failure")
			}
			if _, _, said := s.seen(); !c.dot && strings.Contains(said, "LAST") {
				t.Errorf("BDAT LAST was sent although Dot is false; commands: %s", said)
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
	again := strings.Repeat("x\r\n", 2*defaultChunked/3+1)
	for name, c := range map[string]struct {
		hello string // the reply to later EHLO commands
		said  string // the commands from the second message on
		size  int64  // the SIZE limit afterward
		is    error
	}{
		"as before":       {"250-them\r\n250-PIPELINING\r\n250 CHUNKING\r\n", "EHLO MAIL RCPT BDAT BDAT EHLO MAIL RCPT BDAT BDAT", 0, nil},
		"another size":    {"250-them\r\n250-PIPELINING\r\n250-SIZE 9999999\r\n250 CHUNKING\r\n", "EHLO MAIL RCPT BDAT BDAT EHLO MAIL RCPT BDAT BDAT", 9999999, nil},
		"refused":         {"503 5.5.1 we have met\r\n", "EHLO MAIL RCPT DATA MAIL RCPT DATA", 0, nil},
		"not its answer":  {"250 ok\r\n", "EHLO", 0, transport.ErrProtocol},
		"nor is this one": {"250-ok\r\n250 taken\r\n", "EHLO", 0, transport.ErrProtocol},
		"it leaves":       {"421 bye\r\nclose", "EHLO", 0, io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			s := &tableServer{answers: map[string]string{"EHLO 2": c.hello, "EHLO 3": c.hello}}
			conn := s.open(t, Options{})
			if _, err := conn.Send(context.Background(), message("small\r\n", "a@them.example")); err != nil {
				t.Fatal(err)
			}
			var err error
			for n := 0; n < 2 && err == nil; n++ {
				var res transport.Result
				res, err = conn.Send(context.Background(), message(again, "a@them.example"))
				if (err == nil) != (c.is == nil) || res.Dot != (err == nil) || res.Final.Positive() != res.Dot || conn.Closed() == res.Dot {
					t.Fatalf("Send() = %+v, %v, want success: %v", res, err, c.is == nil)
				}
			}
			if c.is == transport.ErrProtocol && !errors.Is(err, c.is) || err == nil && conn.Extensions().Size != c.size {
				t.Errorf("got error %v and extensions %+v, want %v and size %d", err, conn.Extensions(), c.is, c.size)
			}
			conn.Close()
			<-s.done
			if said := verbs(s.said[4:]); said != c.said {
				t.Errorf("commands = %s, want %s", said, c.said)
			}
		})
	}
}

// verbs returns the verbs of the commands. Consecutive BDAT commands count as one, except for BDAT LAST.
func verbs(said []string) string {
	var list []string
	for i, line := range said {
		verb, _, _ := strings.Cut(line, " ")
		if verb == "BDAT" && i > 0 && strings.HasPrefix(said[i-1], "BDAT") && !strings.HasSuffix(line, "LAST") {
			continue
		}
		list = append(list, verb)
	}
	return strings.Join(list, " ")
}
