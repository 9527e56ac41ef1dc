package smtpclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/emersion/go-smtp"

	"quorumta/delivery/transport"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// startHop starts a next hop that offers STARTTLS and rejects recipients that start with "no".
func startHop(t *testing.T) (hop *smtptest.NextHop, address string, roots *x509.CertPool) {
	t.Helper()
	cert := testenv.SelfSignedCert(t, "them.example")
	hop = &smtptest.NextHop{Domain: "them.example", SMTPUTF8: true, DSN: true, TLS: cert.Config(), OnRcpt: smtptest.RejectPrefix("no", "550 5.1.1 nobody")}
	return hop, hop.Start(t), cert.Pool()
}

func dial(t *testing.T, addr string) *Conn {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	c, err := Greet(context.Background(), nc, Options{Hostname: "us.example"})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestSendToGoSMTP(t *testing.T) {
	hop, addr, pool := startHop(t)
	c := dial(t, addr)
	ctx := context.Background()
	if err := c.StartTLS(ctx, &tls.Config{RootCAs: pool, ServerName: "them.example"}); err != nil {
		t.Fatal(err)
	}
	contents := []string{
		"Subject: a\r\n\r\n.\r\n..\r\nend without a line ending",
		"Subject: b\r\n\r\n" + strings.Repeat(strings.Repeat("x", 70)+"\r\n.\r\n", 8000),
		"",
	}
	for _, content := range contents {
		m := message(content, "a@them.example", "no@them.example")
		m.EightBit = true
		res, err := c.Send(ctx, m)
		if err != nil || !res.Final.Positive() || res.Rcpts[1].Code != 550 || res.SentBytes != int64(len(content)) {
			t.Fatalf("Send() = %+v, %v, want success with the second recipient rejected", res, err)
		}
	}
	res, err := c.Send(ctx, message("x\r\n", "no@them.example"))
	if err != nil || res.DotSent {
		t.Fatalf("Send() to a rejected recipient = %+v, %v, want no error and no dot", res, err)
	}
	if res, err = c.Send(ctx, message("last\r\n", "a@them.example")); err != nil || !res.Final.Positive() {
		t.Fatalf("Send() after a rejection = %+v, %v, want success", res, err)
	}
	c.Quit(ctx)
	got := hop.Messages()
	if len(got) != 4 {
		t.Fatalf("%d messages arrived, want 4", len(got))
	}
	for i, content := range contents {
		if content != "" && !strings.HasSuffix(content, "\r\n") {
			content += "\r\n"
		}
		if got[i].Content != content {
			t.Errorf("message %d arrived as %d bytes, not %d", i, len(got[i].Content), len(content))
		}
	}
	if got[0].MailOptions.Body != smtp.Body8BitMIME || got[0].From != "me@us.example" {
		t.Errorf("MAIL options = %+v, want BODY=8BITMIME from me@us.example", got[0].MailOptions)
	}
}

func TestStartTLSFailsOnBadCertificateOrNoOffer(t *testing.T) {
	_, addr, pool := startHop(t)
	for name, cfg := range map[string]*tls.Config{
		"wrong name":   {RootCAs: pool, ServerName: "other.example"},
		"unknown root": {RootCAs: x509.NewCertPool(), ServerName: "them.example"},
	} {
		err := dial(t, addr).StartTLS(context.Background(), cfg)
		var e *transport.Error
		if !errors.As(err, &e) || e.Phase != transport.PhaseTLS || e.Timeout() {
			t.Errorf("%s: StartTLS() = %v, want an error at PhaseTLS", name, err)
		}
	}
	c := mustOpen(t, hello)
	if err := c.StartTLS(context.Background(), &tls.Config{ServerName: "x"}); !errors.Is(err, transport.ErrNoTLS) {
		t.Errorf("StartTLS() without the extension = %v, want ErrNoTLS", err)
	}
}

func TestPlaintextInjectedAfterStartTLSIsRejected(t *testing.T) {
	client, server := net.Pipe()
	go func() {
		defer func() { _ = server.Close() }()
		play(t, server, []string{"S: 220 hi", "C: EHLO us.example", "S: 250-x\r\n250 STARTTLS", "C: STARTTLS"})
	}()
	c, err := Greet(context.Background(), &injecting{Conn: client}, Options{Hostname: "us.example"})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.StartTLS(context.Background(), &tls.Config{ServerName: "x"}); !errors.Is(err, transport.ErrProtocol) {
		t.Errorf("StartTLS() = %v, want ErrProtocol", err)
	}
}

// injecting is a connection that appends an extra plaintext reply to the STARTTLS reply.
type injecting struct {
	net.Conn
	asked bool
}

func (i *injecting) Write(p []byte) (int, error) {
	i.asked = i.asked || strings.HasPrefix(string(p), "STARTTLS")
	return i.Conn.Write(p)
}

func (i *injecting) Read(p []byte) (int, error) {
	if i.asked {
		return copy(p, "220 go\r\n250 injected\r\n"), nil
	}
	return i.Conn.Read(p)
}
