package demo

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"github.com/emersion/go-smtp"
)

// The simulated domains, named after their behavior.
const (
	acceptingDomain     = "shop.example"    // accepts all mail
	fullMailboxDomain   = "campus.example"  // defers mail to maria, whose mailbox is full
	rejectingDomain     = "mailhub.example" // rejects every recipient except lena
	unreachableDomain   = "partner.example" // refuses connections
	slowDomain          = "slow.example"    // responds slowly to DATA
	blockedSenderDomain = "prizes.example"  // is rejected as a sender domain by the relay
)

// nextHops is an SMTP server that acts as the next hop for the simulated recipient domains, except Away.
type nextHops struct {
	server      *smtp.Server
	listener    net.Listener
	unreachable string
}

// newNextHops returns a nextHops that listens on a loopback port. Call Run to serve connections.
func newNextHops() (*nextHops, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	// Open and close a second port to get an address that refuses connections.
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	h := &nextHops{listener: l, unreachable: closed.Addr().String()}
	if err := closed.Close(); err != nil {
		return nil, err
	}
	h.server = smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &nextHopSession{}, nil }))
	h.server.Domain = "mx." + acceptingDomain
	h.server.AllowInsecureAuth = true
	h.server.EnableSMTPUTF8 = true
	h.server.ReadTimeout = 2 * time.Minute
	h.server.WriteTimeout = time.Minute
	h.server.MaxMessageBytes = 50 << 20
	h.server.MaxRecipients = 1000
	h.server.ErrorLog = log.New(io.Discard, "", 0) // nodes are killed: connections break
	return h, nil
}

// UnreachableAddress returns a loopback address that refuses connections.
func (h *nextHops) UnreachableAddress() string { return h.unreachable }

// Run serves SMTP connections until ctx is canceled.
func (h *nextHops) Run(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { _ = h.server.Close() })()
	_ = h.server.Serve(h.listener) // returns only after Close
}

// EditConfig returns a node's configuration changed to route the simulated domains to h, retain message content and
// reject senders in the blockedSenderDomain domain.
func (h *nextHops) EditConfig(config []byte) []byte {
	routers := fmt.Sprintf(`
  - {name: away, if: rcpt.domain == %q, hosts: [%q]}
  - {name: scene, if: 'rcpt.domain in [%q, %q, %q, %q]', hosts: [%q]}
`, unreachableDomain, h.unreachable, acceptingDomain, fullMailboxDomain, rejectingDomain, slowDomain, h.listener.Addr())
	config = bytes.Replace(config, []byte("history: 7d"), []byte("history: 7d, content: 1d"), 1)
	config = bytes.Replace(config, []byte("\n  rcpt:"),
		fmt.Appendf(nil, "\n  rcpt:\n    - {name: listed, if: sender.domain == %q, do: reject}\n#", blockedSenderDomain), 1)
	i := bytes.Index(config, []byte("\nrouters:"))
	if i < 0 {
		return config
	}
	end := i + 1 + bytes.IndexByte(config[i+1:], '\n')
	return bytes.Join([][]byte{config[:end], config[end+1:]}, []byte(routers))
}

// nextHopSession is an SMTP session whose replies depend on the recipient's address.
type nextHopSession struct{ slow bool }

func (s *nextHopSession) Mail(string, *smtp.MailOptions) error { s.slow = false; return nil }

// Rcpt defers or rejects the recipients that the fullMailboxDomain and rejectingDomain domains do not accept.
func (s *nextHopSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	name, domain, _ := strings.Cut(strings.ToLower(to), "@")
	switch {
	case domain == fullMailboxDomain && name == "maria":
		return &smtp.SMTPError{Code: 452, EnhancedCode: smtp.EnhancedCode{4, 2, 2}, Message: "Mailbox is full"}
	case domain == rejectingDomain && name != "lena":
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "No such user here"}
	}
	s.slow = s.slow || domain == slowDomain
	return nil
}

// Data discards the message and replies with a made-up queue ID, after a delay if a recipient is in
// slowDomain.
func (s *nextHopSession) Data(r io.Reader) error {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return err
	}
	if s.slow {
		time.Sleep(20 * time.Second)
	}
	// The server library sends this as the reply, although it is a success.
	return &smtp.SMTPError{Code: 250, EnhancedCode: smtp.EnhancedCode{2, 0, 0}, Message: fmt.Sprintf("Ok: queued as 4X%03x", rand.IntN(4096))}
}

func (s *nextHopSession) Reset()        {}
func (s *nextHopSession) Logout() error { return nil }
