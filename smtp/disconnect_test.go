package smtp_test

import (
	"context"
	"crypto/tls"
	"errors"
	"testing"
	"time"

	"quorumta/smtp"
	"quorumta/smtp/wire"
)

// When the client disconnects, the stage is canceled and can read no more content.
func TestDisconnectCancelsWork(t *testing.T) {
	for name, secure := range map[string]*tls.Config{
		"clear": nil, "TLS 1.2": {InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}, "TLS 1.3": {InsecureSkipVerify: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ended := make(chan [2]error, 1)
			h := open(t, func(o *smtp.Options) {
				o.TLS, o.Listeners[0].TLS = serverTLS(t), smtp.TLSOffer
				o.Policy.StageTimeout = time.Hour
				o.Policy.Content = stage(func(ctx context.Context, m *smtp.StageInput) (smtp.Decision, error) {
					<-ctx.Done()
					_, err := m.Header()
					ended <- [2]error{context.Cause(ctx), err}
					return smtp.Decision{}, nil
				})
			})
			c := h.dial()
			c.expectReply("220")
			c.command("EHLO x", "250")
			if secure != nil {
				c.command("STARTTLS", "220")
				c.conn = tls.Client(c.conn, secure)
				c.command("EHLO x", "250")
			}
			c.command("MAIL FROM:<a@example.net>", "250")
			c.command("RCPT TO:<b@example.org>", "250")
			c.command("DATA", "354")
			c.write("x\r\n.\r\n")
			_ = c.conn.Close()
			for _, err := range <-ended {
				if !errors.Is(err, wire.ErrClientGone) {
					t.Errorf("the stage ended with %v, want ErrGone", err)
				}
			}
		})
	}
}
