package smtp_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/smtp"
)

// senderRefused checks that a sender's rejection is the reply to RCPT.
func (c *client) senderRefused(sender, want string) {
	c.t.Helper()
	c.command("MAIL FROM:<"+sender+">", "250")
	c.command("RCPT TO:<b@example.org>", want)
	c.command("RSET", "250")
}

// countingStage counts the calls of a stage.
type countingStage struct {
	smtp.Stage
	calls *atomic.Int32
}

func (s countingStage) Decide(ctx context.Context, m *smtp.StageInput) (smtp.Decision, error) {
	s.calls.Add(1)
	return s.Stage.Decide(ctx, m)
}

// dialAsAnn returns a client that is logged in as ann, the rejections so far, and the calls of the rcpt stage.
func dialAsAnn(t *testing.T) (*client, chan smtp.Rejection, *atomic.Int32) {
	rejections := make(chan smtp.Rejection, 200)
	calls := new(atomic.Int32)
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Policy.Logins = fakeLogins{}
		o.Policy.Rcpt = countingStage{o.Policy.Rcpt, calls}
		o.OnRejected = func(r smtp.Rejection) { rejections <- r }
		o.Listeners = []smtp.Listener{
			{Name: "mx", Address: "127.0.0.1:0"}, {Name: "submissions", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit, Logins: []string{"staff"}},
		}
	})
	c := h.dialTLS(&tls.Config{})
	c.command("EHLO x", "250")
	c.command(plain("ann@example.net", "sesame"), "235")
	return c, rejections, calls
}

// Every recipient gets the same reply and a record, more of them than the error limit allows, and no rule sees them.
func TestRejectedSenderIsRecordedWithEachRecipient(t *testing.T) {
	c, rejections, calls := dialAsAnn(t)
	c.command("MAIL FROM:<bob@example.net>", "250")
	for i := range 50 {
		to := fmt.Sprintf("r%d@example.org", i)
		if i == 1 {
			to = "postmaster"
		}
		reply := c.command("RCPT TO:<"+to+">", "553 5.7.1")
		r := <-rejections
		if r.From != "bob@example.net" || r.To[0] != to || r.Reply != strings.TrimSpace(reply) || r.Repeated != (i > 0) {
			t.Fatalf("the record for %s is %+v", to, r)
		}
	}
	c.command("DATA", "554")
	c.command("RSET", "250")
	if len(rejections) > 0 || calls.Load() > 0 {
		t.Errorf("got %d further records and %d calls of the rules, want none", len(rejections), calls.Load())
	}
	c.command("MAIL FROM:<ann@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
}

func TestRejectedSenderWithoutRecipientIsRecorded(t *testing.T) {
	c, rejections, _ := dialAsAnn(t)
	c.command("MAIL FROM:<bob@example.net>", "250")
	c.command("RSET", "250")
	if r := <-rejections; r.Stage != "mail" || r.From != "bob@example.net" || !strings.HasPrefix(r.Reply, "553") {
		t.Errorf("the record is %+v, want the rejection of MAIL", r)
	}
}

func TestOnlyLocalRootCanOverrideRouting(t *testing.T) {
	c := open(t, func(o *smtp.Options) { o.Listeners[0].Submission = &smtp.Submission{Domain: "corp.example"} }).dialAndGreet()
	c.command("MAIL FROM:<root@example.net>", "250")
	c.command("XQUEUEFILE FILTER smtp:[192.0.2.1]", "500")
}
