package sim_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/textproto"
	"strings"
	"sync"
	"time"

	"quorumta/test/sim"
)

// copyOf identifies a message and one of its recipients.
type copyOf struct {
	id string
	to string
}

// sink is the destination SMTP server. It counts the copies of each message per recipient.
type sink struct {
	net *sim.Network
	// onDelivery, if set before open, is called with the node and the sender of each message.
	onDelivery func(node, from string)

	mu       sync.Mutex
	behavior sinkBehavior
	random   *rand.Rand
	copies   map[copyOf]int
	reports  map[string]int // DSNs, by recipient
	mangled  []string
	serving  sync.WaitGroup
}

// sinkBehavior holds the percentages of messages that a sink defers or drops the connection on.
type sinkBehavior struct {
	deferDot, deferRcpt int
	// closeLost closes after the end of DATA and discards the message. closeKept closes but keeps it.
	closeLost, closeKept int
	// delay is the maximum time before the reply to the end of DATA.
	delay time.Duration
}

// normalBehavior is a healthy sink. It replies with a short delay and defers some recipients, so that
// deliveries are always in flight and some mail is waiting.
var normalBehavior = sinkBehavior{delay: 300 * time.Millisecond, deferRcpt: 15}

func newSink(n *sim.Network, random *rand.Rand) *sink {
	return &sink{net: n, random: random, behavior: normalBehavior, copies: map[copyOf]int{}, reports: map[string]int{}}
}

// open listens on all hosts of the sink.
func (s *sink) open() error {
	for name, a := range sinks {
		if err := s.openHost(name, a.String()+":25"); err != nil {
			return err
		}
	}
	return nil
}

func (s *sink) openHost(name, address string) error {
	l, err := s.net.Host(name).Listen(address)
	if err != nil {
		return err
	}
	s.serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			s.serving.Go(func() {
				defer func() { _ = conn.Close() }()
				s.serve(conn)
			})
		}
	})
	return nil
}

// close stops the sink as if its hosts had crashed.
func (s *sink) close() {
	for name := range sinks {
		s.net.Crash(name)
	}
	s.serving.Wait()
}

func (s *sink) setBehavior(m sinkBehavior) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.behavior = m
}

// count returns the number of distinct message and recipient pairs received.
func (s *sink) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.copies)
}

// roll returns the current behavior, a random number below 100 and a random reply delay.
func (s *sink) roll() (sinkBehavior, int, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var delay time.Duration
	if s.behavior.delay > 0 {
		delay = time.Duration(s.random.Int64N(int64(s.behavior.delay)))
	}
	return s.behavior, s.random.IntN(100), delay
}

// serve runs an SMTP session until the client or the sink's behavior ends it.
func (s *sink) serve(conn net.Conn) {
	c := textproto.NewConn(conn)
	send := func(line string) bool { return c.PrintfLine("%s", line) == nil }
	if !send("220 sink") {
		return
	}
	var from string
	var to []string
	for {
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		verb, argument, _ := strings.Cut(line, " ")
		resp := "250 ok"
		switch strings.ToUpper(verb) {
		case "EHLO":
			resp = "250-sink\r\n250-PIPELINING\r\n250 8BITMIME"
		case "MAIL":
			from, to = path(argument), nil
		case "RCPT":
			if resp = s.rcpt(path(argument)); resp[0] == '2' {
				to = append(to, path(argument))
			}
		case "DATA":
			if len(to) == 0 {
				resp = "503 5.5.1 no recipients"
				break
			}
			if !send("354 go on") || !s.data(c, conn.RemoteAddr().String(), from, to, send) {
				return
			}
			continue
		case "QUIT":
			send("221 bye")
			return
		}
		if !send(resp) {
			return
		}
	}
}

// path returns the address in the argument of MAIL or RCPT.
func path(argument string) string {
	_, rest, _ := strings.Cut(argument, "<")
	address, _, _ := strings.Cut(rest, ">")
	return address
}

func (s *sink) rcpt(to string) string {
	mood, luck, _ := s.roll()
	switch {
	case strings.HasPrefix(to, "nobody"):
		return "550 5.1.1 no such user"
	case strings.HasPrefix(to, "blocked"):
		return "554 5.6.0 content rejected" // after a vague reply, mail for a configured hop would wait
	case strings.HasPrefix(to, "denied"):
		return "554 5.7.1 Relay access denied"
	case strings.HasPrefix(to, "greylisted"):
		return "450 4.7.1 Greylisted"
	case luck < mood.deferRcpt:
		return "451 4.2.1 not now"
	}
	return "250 ok"
}

// data receives the content and replies. It returns false if the connection must close.
func (s *sink) data(c *textproto.Conn, client, from string, to []string, send func(string) bool) bool {
	content, err := io.ReadAll(c.DotReader())
	if err != nil {
		return false
	}
	mood, luck, delay := s.roll()
	if luck < mood.deferDot {
		return send("451 4.3.0 not now")
	}
	luck -= mood.deferDot
	if luck >= 0 && luck < mood.closeLost {
		return false
	}
	luck -= mood.closeLost
	s.record(from, to, string(content))
	if s.onDelivery != nil {
		node, _, _ := strings.Cut(client, ":")
		s.onDelivery(node, from)
	}
	if luck >= 0 && luck < mood.closeKept {
		return false
	}
	if delay > 0 {
		time.Sleep(delay) // delay the reply
	}
	return send("250 ok")
}

// record counts a received message and verifies its checksum.
func (s *sink) record(from string, to []string, content string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from == "" || strings.HasSuffix(from, graphDomain) {
		for _, r := range to {
			s.reports[r]++
		}
		return
	}
	header, body, _ := strings.Cut(content, "\n\n")
	id := strings.TrimSuffix(strings.TrimPrefix(from, "s"), "@sink1.example")
	_, field, _ := strings.Cut(header, "X-Sim: ")
	field, _, _ = strings.Cut(field, "\n")
	if want := fmt.Sprintf("%s %x", id, sha256.Sum256([]byte(body))); field != want {
		s.mangled = append(s.mangled, fmt.Sprintf("from %s: X-Sim: %q, want %q, header %q", from, field, want, header))
	}
	for _, r := range to {
		s.copies[copyOf{id, r}]++
	}
}
