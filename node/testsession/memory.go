package testsession

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/smtp"
)

// store is an smtp.Store that prints what would be committed.
type store struct {
	out io.Writer
}

// AwaitReady implements smtp.Store.
func (*store) AwaitReady(context.Context) error { return nil }

// SupportsExtendedParameters implements smtp.Store.
func (*store) SupportsExtendedParameters() bool { return true }

// CheckHeaderEdits implements smtp.Store.
func (*store) CheckHeaderEdits() error { return nil }

// trialID is the queue ID of every test message.
const trialID mail.MessageID = "00000000000000000000"

// Begin implements smtp.Store.
func (s *store) Begin(_ context.Context, _ *intake.Fingerprint, _ intake.OutageWaiter, _ func(mail.MessageID) []byte) (smtp.Upload, error) {
	return &upload{store: s}, nil
}

// upload is a message in memory.
type upload struct {
	*store
	content bytes.Buffer
}

// Write implements io.Writer.
func (u *upload) Write(p []byte) (int, error) { return u.content.Write(p) }

// Content implements smtp.Upload.
func (u *upload) Content() (io.Reader, error) { return bytes.NewReader(u.content.Bytes()), nil }

// Abort implements smtp.Upload.
func (*upload) Abort() {}

// Commit implements smtp.Upload by printing the envelope and the actions of rules.
func (u *upload) Commit(s intake.Submission) (mail.MessageID, error) {
	printf := func(format string, a ...any) { _, _ = fmt.Fprintf(u.out, "  "+format+"\n", a...) }
	printf("accepted: from <%s>, %d bytes, by %s", s.Envelope.From, u.content.Len(), strings.Join(event.RuleNames(s.Rules), ", "))
	if !s.AssignedApplication.IsZero() {
		printf("application %s", s.AssignedApplication)
	}
	for i, r := range s.Envelope.Recipients {
		printf("to <%s>", r.Address)
		for _, t := range s.PolicyActions {
			if !appliesTo(t.Recipients, uint32(i)) {
				continue
			}
			for _, v := range t.Handling.Vars {
				printf("  %s sets %s: %s", t.Rule, v.Name, mail.Untaint(v.Text))
			}
			for _, field := range t.Handling.Add {
				printf("  %s adds %s", t.Rule, field)
			}
			for _, name := range t.Handling.Remove {
				printf("  %s removes %s", t.Rule, name)
			}
			if t.Hold {
				printf("  %s puts it on hold", t.Rule)
			}
		}
	}
	if s.Journal != nil {
		for _, r := range s.Journal.Envelope.Recipients {
			printf("journal report to <%s>", r.Address)
		}
	}
	for _, e := range s.Header {
		if e.RemovePrefix != "" {
			printf("header removed: %s", unfold(e.RemovePrefix))
		}
		if e.Insert != "" {
			printf("header added: %s", unfold(e.Insert))
		}
	}
	return trialID, nil
}

// unfold returns a header on one line.
func unfold(header string) string { return strings.Join(strings.Fields(header), " ") }

// appliesTo reports whether a treatment's recipient list includes n. An empty list means all.
func appliesTo(recipients []uint32, n uint32) bool {
	for _, r := range recipients {
		if r == n {
			return true
		}
	}
	return len(recipients) == 0
}

// singleConnListener is a net.Listener that yields one connection.
type singleConnListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
	addr   netip.Addr
}

// Accept implements net.Listener.
func (l *singleConnListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *singleConnListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *singleConnListener) Addr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 25}
}

// connWithAddr is a connection with a simulated remote address.
type connWithAddr struct {
	net.Conn
	addr netip.Addr
}

// RemoteAddr implements net.Conn.
func (c connWithAddr) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.addr, 25025))
}

// selfSigned returns a self-signed certificate for an in-memory session.
func selfSigned(name string) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("cannot generate a TLS key for the test session: %w", err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("cannot generate a TLS certificate for the test session: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
