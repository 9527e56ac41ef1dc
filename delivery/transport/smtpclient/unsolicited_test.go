package smtpclient

import (
	"bufio"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/delivery/transport"
	"quorumta/security/sasl"
)

// tableServer replies to the nth command with a verb (from 1) with the entry for "VERB n" or "VERB" in
// answers, in one write. A "~" in a reply inserts a short pause, and a trailing "close" closes the connection.
type tableServer struct {
	replies map[string]string
	// contents holds the content of each completed message.
	contents []string
	received []string
	done     chan struct{} // closed when the server has exited
}

func (s *tableServer) open(t *testing.T, o Options) *Conn {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	s.done = done
	go func() {
		defer close(done)
		if nc, err := l.Accept(); err == nil {
			s.serve(nc)
			_ = nc.Close()
		}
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

func (s *tableServer) serve(nc net.Conn) {
	in := bufio.NewReader(nc)
	count, goes := map[string]int{}, false
	reply := func(verb, usual string) bool {
		count[verb]++
		resp, ok := s.replies[verb+" "+strconv.Itoa(count[verb])]
		if !ok {
			if resp, ok = s.replies[verb]; !ok {
				resp = usual
			}
		}
		goes = strings.HasPrefix(resp, "354")
		resp, closes := strings.CutSuffix(resp, "close")
		for i, part := range strings.Split(resp, "~") {
			if i > 0 {
				time.Sleep(30 * time.Millisecond)
			}
			_, _ = io.WriteString(nc, part)
		}
		return !closes
	}
	for ok := reply("", "220 them\r\n"); ok; {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		s.received = append(s.received, strings.TrimSpace(line))
		words := strings.Fields(line)
		switch words[0] {
		case "EHLO", "LHLO":
			ok = reply("EHLO", "250-them\r\n250-PIPELINING\r\n250-AUTH PLAIN\r\n250 CHUNKING\r\n")
		case "BDAT":
			size, _ := strconv.Atoi(words[1])
			_, _ = io.CopyN(io.Discard, in, int64(size))
			verb := "BDAT"
			if len(words) > 2 {
				verb = "."
				s.contents = append(s.contents, "chunks")
			}
			ok = reply(verb, "250 ok\r\n")
		case "DATA":
			if ok = reply("DATA", "354 go\r\n"); !ok || !goes {
				continue
			}
			var content strings.Builder
			for line = ""; line != ".\r\n" && err == nil; line, err = in.ReadString('\n') {
				content.WriteString(line)
			}
			if err != nil {
				return
			}
			s.contents = append(s.contents, content.String())
			ok = reply(".", "250 ok\r\n")
		case "QUIT":
			ok = reply("QUIT", "221 bye\r\nclose")
		default:
			ok = reply(words[0], "250 ok\r\n")
		}
	}
}

func TestExtraRepliesAreNeverMatchedToLaterCommands(t *testing.T) {
	const twice = "250 ok\r\n250 ok\r\n"
	refusesNext := map[string]string{"RCPT 2": "550 5.1.1 who?\r\n", "DATA 2": "503 nobody\r\n"}
	for name, c := range map[string]struct {
		replies map[string]string
		size    int
		lmtp    bool
		// final is the first message's final reply code, or 0 if it is in doubt or was not sent.
		final  int
		doubt  bool
		closed bool
	}{
		"the dot, twice":        {replies: map[string]string{".": twice}, final: 250, closed: true},
		"the last chunk, twice": {replies: map[string]string{".": twice}, size: defaultMinBDATBytes, final: 250, closed: true},
		"the last chunk, of two minds": {
			replies: map[string]string{".": "250 chunk\r\n554 no\r\n"}, size: defaultMinBDATBytes, doubt: true, closed: true,
		},
		"the last chunk, then slowly": {
			replies: map[string]string{".": "250 chunk\r\n250 well\r\n~554 no\r\n"}, size: defaultMinBDATBytes, doubt: true, closed: true,
		},
		"the dot, and it leaves":          {replies: map[string]string{".": "250 ok\r\n421 bye\r\nclose"}, final: 250, closed: true},
		"the dot, of two minds":           {replies: map[string]string{".": "554 no\r\n250 ok\r\n"}, doubt: true, closed: true},
		"the dot, twice, the second late": {replies: map[string]string{".": "250 ok\r\n~250 ok\r\n"}, final: 250},
		"the last chunk, and so":          {replies: map[string]string{".": "250 ok\r\n~250 ok\r\n"}, size: defaultMinBDATBytes, final: 250},
		"and of two minds":                {replies: map[string]string{".": "250 ok\r\n~554 no\r\n"}, size: defaultMinBDATBytes, final: 250},
		"and of two lines": {
			replies: map[string]string{".": "250 ok\r\n~250-2.0.0 ok\r\n250 taken\r\n"}, size: defaultMinBDATBytes, final: 250,
		},
		"each chunk, twice":                  {replies: map[string]string{"BDAT": twice}, size: defaultMinBDATBytes, closed: true},
		"EHLO, twice":                        {replies: map[string]string{"EHLO": "250-them\r\n250 PIPELINING\r\n250 them\r\n"}, closed: true},
		"MAIL, twice":                        {replies: map[string]string{"MAIL": twice}, closed: true},
		"LMTP, one more than recipients":     {replies: map[string]string{".": twice}, lmtp: true, final: 250, closed: true},
		"LMTP, one more, and of two minds":   {replies: map[string]string{".": "250 ok\r\n452 full\r\n"}, lmtp: true, doubt: true, closed: true},
		"nothing, and the second is unknown": {final: 250},
	} {
		t.Run(name, func(t *testing.T) {
			s := &tableServer{replies: map[string]string{}}
			for _, replies := range []map[string]string{refusesNext, c.replies} {
				maps.Copy(s.replies, replies)
			}
			conn := s.open(t, Options{LMTP: c.lmtp, Timeouts: Timeouts{Quit: 200 * time.Millisecond}})
			first := message(strings.Repeat("x\r\n", c.size/3+1), "a@them.example")
			res, err := conn.Send(context.Background(), first)
			if final := res.FinalOf(0).Code; final != c.final || (err == nil) != (final != 0) ||
				conn.Closed() != c.closed || res.DotSent != (c.doubt || final != 0) {
				t.Fatalf("Send() = %+v, %v, closed %v, want code %d, in doubt %v, closed %v", res, err, conn.Closed(), c.final, c.doubt, c.closed)
			}
			if conn.Closed() {
				return
			}
			time.Sleep(10 * time.Millisecond) // the late reply arrives after the next commands are sent
			res, err = conn.Send(context.Background(), message(strings.Repeat("y\r\n", defaultMinBDATBytes), "b@them.example"))
			if res.DotSent || err == nil && res.Rcpts[0].Code != 550 || err != nil && !errors.Is(err, transport.ErrProtocol) {
				t.Errorf("second Send() = %+v, %v, want 550 or ErrProtocol, and no dot", res, err)
			}
		})
	}
}

func TestExtraReplyAfterAuthIsAProtocolError(t *testing.T) {
	s := &tableServer{replies: map[string]string{"AUTH": "235 ok\r\n250 by the way\r\n"}}
	conn := s.open(t, Options{})
	if err := conn.Auth(context.Background(), sasl.Login{User: "u", Password: "p", Mechanisms: []string{"PLAIN"}}, "them:25"); err != nil {
		t.Fatal(err)
	}
	if res, err := conn.Send(context.Background(), message("x\r\n", "a@them.example")); !errors.Is(err, transport.ErrProtocol) || res.DotSent {
		t.Errorf("Send() = %+v, %v, want ErrProtocol and no dot", res, err)
	}
}

func TestNoContentIsSentAfterRejectedSender(t *testing.T) {
	for name, replies := range map[string]map[string]string{
		"for good":    {"MAIL": "550 5.7.1 not you\r\n"},
		"for now":     {"MAIL": "452 4.3.1 full\r\n"},
		"yes to DATA": {"MAIL": "550 5.7.1 not you\r\n", "DATA": "250 ok\r\n"},
	} {
		for _, size := range []int{3, defaultMinBDATBytes} {
			t.Run(name, func(t *testing.T) {
				s := &tableServer{replies: replies}
				conn := s.open(t, Options{})
				res, err := conn.Send(context.Background(), message(strings.Repeat("x\r\n", size/3+1), "a@them.example"))
				if err != nil || res.Mail.String() != strings.TrimSpace(replies["MAIL"]) || res.DotSent || res.SentBytes > 0 {
					t.Errorf("Send() = %+v, %v, want the reply to MAIL and no content sent", res, err)
				}
				conn.Quit(context.Background())
				if len(s.contents) > 0 {
					t.Errorf("the server received %d messages, want 0", len(s.contents))
				}
			})
		}
	}
}

func TestRejectionCountsEvenIfServerDisconnects(t *testing.T) {
	for name, c := range map[string]struct {
		replies map[string]string
		of      func(*transport.Result) int
	}{
		"MAIL":           {map[string]string{"MAIL": "550 5.7.1 not you\r\nclose"}, func(r *transport.Result) int { return r.Mail.Code }},
		"MAIL, by 421":   {map[string]string{"MAIL": "550 5.7.1 not you\r\n421 bye\r\nclose"}, func(r *transport.Result) int { return r.Mail.Code }},
		"RCPT":           {map[string]string{"RCPT": "550 5.1.1 who?\r\nclose"}, func(r *transport.Result) int { return r.Rcpts[0].Code }},
		"in the content": {map[string]string{"DATA": "354 go\r\n~550 5.3.4 too big\r\nclose"}, func(r *transport.Result) int { return r.Final.Code }},
		"and stays":      {map[string]string{"DATA": "354 go\r\n~550 5.3.4 too big\r\n"}, func(r *transport.Result) int { return r.Final.Code }},
		"in the 1st chunk": {
			map[string]string{"EHLO": "250-them\r\n250 CHUNKING\r\n", "BDAT": "550 5.3.4 too big\r\nclose"},
			func(r *transport.Result) int { return r.Final.Code },
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &tableServer{replies: c.replies}
			conn := s.open(t, Options{})
			m := message(strings.Repeat("x\r\n", 4<<20), "a@them.example")
			m.NoChunking = !strings.Contains(name, "chunk")
			res, err := conn.Send(context.Background(), m)
			if err != nil || c.of(&res) != 550 || res.DotSent {
				t.Errorf("Send() = %+v, %v, want 550 and no error", res, err)
			}
		})
	}
}
