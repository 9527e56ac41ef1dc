package smtptest

import (
	"cmp"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"time"
)

// Arrival is the transmission of a message for one recipient.
type Arrival struct {
	Transaction
	At      time.Time
	Content string
	// Accepted is false if the final dot got a negative reply, or none.
	Accepted bool
}

// FailingHop is an SMTP server that can fail at every step. The zero value accepts all mail. It is safe for concurrent use.
type FailingHop struct {
	// DefaultReply, unless nil, returns the negative reply to a step that the failure does not affect, or "".
	DefaultReply func(SessionStep, Transaction) string

	mu       sync.Mutex // guards all below
	failure  Failure
	arrivals []Arrival
	cost     FailureCost
}

// FailureCost is the traffic that a hop has seen during a failure.
type FailureCost struct {
	// Rejections counts the negative replies and stalls that the failure has caused, and Transmissions those of them that
	// followed the content.
	Rejections, Transmissions int
	Connections               int
}

// Cost returns the traffic since the failure was set.
func (h *FailingHop) Cost() FailureCost {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cost
}

// add counts a step, to which the failure has given the negative reply or "".
func (c *FailureCost) add(step SessionStep, negative string) {
	if step == StepGreeting {
		c.Connections++
	}
	if negative == "" {
		return
	}
	c.Rejections++
	if step == StepFinalDot {
		c.Transmissions++
	}
}

// SetFailure makes the hop fail.
func (h *FailingHop) SetFailure(f Failure) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failure = f
	h.cost = FailureCost{}
}

// ClearFailure ends the failure. Sessions that have stalled stay stalled.
func (h *FailingHop) ClearFailure() { h.SetFailure(Failure{}) }

// Arrivals returns the transmissions so far.
func (h *FailingHop) Arrivals() []Arrival {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.arrivals)
}

// Serve runs a session with the given node until either side closes conn.
func (h *FailingHop) Serve(conn net.Conn, node string) {
	s := failingSession{hop: h, conn: textproto.NewConn(conn), mail: Transaction{Node: node}}
	defer func() { _ = conn.Close() }()
	if !s.reply(StepGreeting, "220 hop") {
		return
	}
	for line, err := s.conn.ReadLine(); err == nil; line, err = s.conn.ReadLine() {
		s.handle(line)
	}
}

// failingSession is the state of one connection.
type failingSession struct {
	hop        *FailingHop
	conn       *textproto.Conn
	mail       Transaction
	recipients []string
	greeted    bool
}

// handle answers a command.
func (s *failingSession) handle(line string) {
	_, path, _ := strings.Cut(line, "<")
	path, _, _ = strings.Cut(path, ">")
	switch verb, _, _ := strings.Cut(line, " "); verb {
	case "EHLO", "HELO":
		s.reply(StepHello, "250-hop\r\n250 8BITMIME")
	case "MAIL":
		s.mail = Transaction{Node: s.mail.Node, From: path}
		s.recipients = nil
		s.reply(StepMail, "250 ok")
	case "RCPT":
		s.mail.To = path
		if s.reply(StepRcpt, "250 ok") {
			s.recipients = append(s.recipients, path)
		}
	case "DATA":
		if s.reply(StepData, "354 go on") {
			s.receive()
		}
	default:
		_ = s.conn.PrintfLine("250 ok") // an error shows at the next read
	}
}

// receive reads and records the content of a message.
func (s *failingSession) receive() {
	content, err := s.conn.ReadDotBytes()
	if err != nil {
		return
	}
	a := Arrival{Transaction: s.mail, At: time.Now(), Content: string(content)}
	a.Accepted = s.reply(StepFinalDot, "250 ok")
	s.hop.mu.Lock()
	defer s.hop.mu.Unlock()
	for _, a.To = range s.recipients {
		s.hop.arrivals = append(s.hop.arrivals, a)
	}
}

// reply answers a step, and reports whether the client got the positive reply.
func (s *failingSession) reply(step SessionStep, positive string) bool {
	s.hop.mu.Lock()
	negative := s.hop.failure.ReplyTo(step, s.mail)
	if step != StepHello || !s.greeted { // HELO after a refused EHLO belongs to the same attempt
		s.hop.cost.add(step, negative)
	}
	s.greeted = s.greeted || step == StepHello
	s.hop.mu.Unlock()
	if negative == "" && s.hop.DefaultReply != nil {
		negative = s.hop.DefaultReply(step, s.mail)
	}
	if negative == Stall {
		_, _ = io.Copy(io.Discard, s.conn.R)
		return false
	}
	err := s.conn.PrintfLine("%s", cmp.Or(negative, positive))
	if strings.HasPrefix(negative, "421") {
		_ = s.conn.Close()
	}
	return err == nil && negative == ""
}
