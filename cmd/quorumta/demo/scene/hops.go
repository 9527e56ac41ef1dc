// Package scene is a small world for the cluster of a demo: people who write, and next hops that
// take mail, put it off, refuse it, or are not there.
package scene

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

// The domains of the scene, by what their host does.
const (
	Well    = "shop.example"    // takes all
	Full    = "campus.example"  // has a full mailbox, maria's
	Strict  = "mailhub.example" // knows few people
	Away    = "partner.example" // refuses connections
	Leisure = "slow.example"    // takes a long time
	Listed  = "prizes.example"  // is refused by the relay
)

// Hops is a next hop for all domains but one, for which there is none.
type Hops struct {
	server *smtp.Server
	at     net.Listener
	away   string
}

// Open listens on loopback.
func Open() (*Hops, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	h := &Hops{at: l, away: closed.Addr().String()}
	if err := closed.Close(); err != nil {
		return nil, err
	}
	h.server = smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &session{}, nil }))
	h.server.Domain, h.server.AllowInsecureAuth = "mx."+Well, true
	h.server.EnableSMTPUTF8 = true
	h.server.ReadTimeout, h.server.WriteTimeout = 2*time.Minute, time.Minute
	h.server.MaxMessageBytes, h.server.MaxRecipients = 50<<20, 1000
	h.server.ErrorLog = log.New(io.Discard, "", 0) // nodes are killed: connections break
	return h, nil
}

// Away is an address of the scene that refuses connections.
func (h *Hops) Away() string { return h.away }

// Run takes mail until ctx ends.
func (h *Hops) Run(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { _ = h.server.Close() })()
	_ = h.server.Serve(h.at) // it ends with Close alone
}

// Edit has a node of the cluster send the scene's mail there, keep its content, and refuse who is Listed.
func (h *Hops) Edit(config []byte) []byte {
	routers := fmt.Sprintf(`
  - {name: away, if: rcpt.domain == %q, hosts: [%q]}
  - {name: scene, if: 'rcpt.domain in [%q, %q, %q, %q]', hosts: [%q]}
`, Away, h.away, Well, Full, Strict, Leisure, h.at.Addr())
	config = bytes.Replace(config, []byte("history: 7d"), []byte("history: 7d, content: 1d"), 1)
	config = bytes.Replace(config, []byte("\n  rcpt:"), fmt.Appendf(nil, "\n  rcpt:\n    - {name: listed, if: sender.domain == %q, do: reject}\n#", Listed), 1)
	i := bytes.Index(config, []byte("\nrouters:"))
	if i < 0 {
		return config
	}
	end := i + 1 + bytes.IndexByte(config[i+1:], '\n')
	return bytes.Join([][]byte{config[:end], config[end+1:]}, []byte(routers))
}

// session answers by the domain and the name of recipients.
type session struct{ slow bool }

func (s *session) Mail(string, *smtp.MailOptions) error { s.slow = false; return nil }

func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	name, domain, _ := strings.Cut(strings.ToLower(to), "@")
	switch {
	case domain == Full && name == "maria":
		return &smtp.SMTPError{Code: 452, EnhancedCode: smtp.EnhancedCode{4, 2, 2}, Message: "Mailbox is full"}
	case domain == Strict && name != "lena":
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "No such user here"}
	}
	s.slow = s.slow || domain == Leisure
	return nil
}

func (s *session) Data(r io.Reader) error {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return err
	}
	if s.slow {
		time.Sleep(20 * time.Second)
	}
	return &smtp.SMTPError{Code: 250, EnhancedCode: smtp.EnhancedCode{2, 0, 0}, Message: fmt.Sprintf("Ok: queued as 4X%03x", rand.IntN(4096))}
}

func (s *session) Reset()        {}
func (s *session) Logout() error { return nil }
