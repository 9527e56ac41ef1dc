package smtptest

import (
	"cmp"
	"crypto/tls"
	"io"
	"log"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/emersion/go-smtp"
)

// NextHop is the SMTP or LMTP server to which tests deliver mail. It records the messages that it accepts. It is built
// on go-smtp's server and shares no code with the relay, so it is an independent check of what the relay sends. With
// an in-memory listener, it also works in a synctest bubble.
//
// The zero value accepts all mail. Set its fields before calling Start or Serve.
//
// The On functions are optional. Each returns nil to accept, or an error from ReplyError to reject. Sessions call
// them concurrently and without a lock, so they may block or call the server's methods.
type NextHop struct {
	// Domain is the name in the greeting. The default is "hop.example".
	Domain string
	// LMTP selects LMTP instead of SMTP.
	LMTP bool
	// DSN, SMTPUTF8 and RequireTLS advertise these extensions.
	DSN, SMTPUTF8, RequireTLS bool
	// MaxLineLength limits the bytes in a command or a line of content. The default is 2,000.
	MaxLineLength int
	// TLS enables STARTTLS. For implicit TLS, pass a TLS listener to Serve instead.
	TLS *tls.Config

	// OnLogin enables AUTH PLAIN and checks its credentials.
	OnLogin func(user, password string) error
	// OnToken enables AUTH XOAUTH2 and checks its credentials.
	OnToken func(user, token string) error
	// InsecureAuth also offers AUTH without TLS.
	InsecureAuth bool
	// RequireAuth rejects MAIL from a client that has not authenticated.
	RequireAuth bool

	// OnMail decides the reply to MAIL.
	OnMail func(m Message) error
	// OnRcpt decides the reply to RCPT. m has the recipients accepted so far.
	OnRcpt func(m Message, to string) error
	// OnData decides the reply to a complete message, before it is recorded.
	OnData func(m Message) error
	// Discard turns recording off, for tests that send a lot of mail.
	Discard bool

	mu       sync.Mutex // guards messages
	messages []Message
}

// Start serves on a free loopback port until the test ends, and returns the address.
func (s *NextHop) Start(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.Serve(t, l)
	return l.Addr().String()
}

// Serve serves l in the background. When the test ends or stop is called, it closes l and its connections,
// without waiting for blocked On functions. A server can serve several listeners.
func (s *NextHop) Serve(t testing.TB, l net.Listener) (stop func()) {
	server := smtp.NewServer(smtp.BackendFunc(s.newSession))
	server.Domain = cmp.Or(s.Domain, "hop.example")
	server.LMTP = s.LMTP
	server.EnableDSN = s.DSN
	server.EnableSMTPUTF8 = s.SMTPUTF8
	server.EnableREQUIRETLS = s.RequireTLS
	server.MaxLineLength = cmp.Or(s.MaxLineLength, server.MaxLineLength)
	server.TLSConfig = s.TLS
	server.AllowInsecureAuth = s.InsecureAuth
	server.ErrorLog = log.New(io.Discard, "", 0) // tests break connections on purpose

	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(l); err != nil {
			t.Errorf("the next hop stopped accepting connections: %v", err)
		}
	})
	stop = sync.OnceFunc(func() {
		_ = server.Close()
		_ = l.Close() // server.Close misses it if server.Serve has not started yet
		serving.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// Messages returns the accepted messages in order of arrival. A message is recorded before it is acknowledged.
func (s *NextHop) Messages() []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.messages)
}

// WithSubject returns the accepted messages that have the given subject.
func (s *NextHop) WithSubject(subject string) []Message {
	return slices.DeleteFunc(s.Messages(), func(m Message) bool { return m.Subject() != subject })
}

// TakeMessages returns the accepted messages and removes them from the server.
func (s *NextHop) TakeMessages() []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	messages := s.messages
	s.messages = nil
	return messages
}

func (s *NextHop) record(m Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages = append(s.messages, m)
}
