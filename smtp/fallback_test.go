package smtp_test

import (
	"context"
	"crypto/tls"
	"errors"
	"testing"

	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/smtp"
)

// lostStore is a queue without a quorum.
type lostStore struct{ smtp.Store }

func (lostStore) AwaitReady(context.Context) error { return intake.ErrUnavailable }

// survivingFallback is a fallback queue in survival mode, for sessions that end before DATA.
type survivingFallback struct{}

func (survivingFallback) Ready() error { return nil }

func (survivingFallback) IsSurviving() bool { return true }

func (survivingFallback) Begin(context.Context, *intake.Fingerprint, intake.OutageWaiter, func(mail.MessageID) []byte) (smtp.Upload, error) {
	return nil, errors.ErrUnsupported
}

// openSurviving starts a server in survival mode.
func openSurviving(t *testing.T, change func(*smtp.Options)) *outage {
	return openDuringOutage(t, func(o *smtp.Options) {
		o.Store = lostStore{}
		o.Fallback = survivingFallback{}
		o.Outage = nil
		change(o)
	})
}

func TestSurvivalAdmitsClientsThatALookupShowsToBeOurs(t *testing.T) {
	x := openSurviving(t, func(o *smtp.Options) { o.Policy = acceptIf(t, `lookups.hosts.get(string(client.ip)) != ""`) })
	x.dialUntrusted().expectReply("421")
	c := x.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
}

func TestSurvivalAdmitsClientsOnceTheyHaveLoggedIn(t *testing.T) {
	x := openSurviving(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = append(o.Listeners, smtp.Listener{Name: "submissions", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit, Logins: []string{"staff"}})
		o.Policy = testPolicy(t, `client.login != ""`)
		o.Policy.Logins = fakeLogins{}
	})
	c := x.dialTLS(&tls.Config{})
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<ann@example.net>", "451")
	c.command(plain("ann@example.net", "sesame"), "235")
	c.command("MAIL FROM:<ann@example.net>", "250")
}
