package smtp_test

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/smtp"
)

// The client's name is looked up only if a rule uses it, and a DNS failure defers the mail.
func TestClientNameIsResolvedOnDemand(t *testing.T) {
	for _, test := range []struct {
		name, rule string
		later      bool
		dns        string // the DNS answer, or "down" for a failure
		code       string
		queried    int32
	}{
		{"accepted", `client.name.endsWith(".corp.example")`, false, "app1.corp.example", "250", 1},
		{"refused", `client.name.endsWith(".corp.example")`, false, "evil.example", "550", 1},
		{"without a name", `client.name.endsWith(".corp.example")`, false, "", "550", 1},
		{"unknown", `client.name.endsWith(".corp.example")`, false, "down", "451", 1},
		{"unknown, and not asked for a refusal", `!client.name.endsWith(".bad.example")`, false, "down", "451", 1},
		{"not needed", `client.ip in nets.loopback || client.name == "a"`, false, "down", "250", 0},
		{"not used", `true`, false, "down", "250", 0},
		{"used later", `true`, true, "app1.corp.example", "250", 1},
		{"used later, and unknown", `true`, true, "down", "451", 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			var queried atomic.Int32
			h := open(t, func(o *smtp.Options) {
				o.Policy = testPolicy(t, test.rule)
				o.Policy.ClientNames = test.later
				o.LookupReverse = func(ctx context.Context, addr netip.Addr) (string, error) {
					queried.Add(1)
					if until, ok := ctx.Deadline(); !ok || time.Until(until) > 10*time.Second || !addr.IsLoopback() {
						t.Errorf("looked up %s with the deadline %v, want a loopback address and at most 10s", addr, until)
					}
					if test.dns == "down" {
						return "", errors.New("no name server answers")
					}
					return test.dns, nil
				}
			})
			c := h.dial()
			c.expectReply("220")
			c.command("EHLO me.example", "250")
			c.command("MAIL FROM:<s@corp.example>", "250")
			c.command("RCPT TO:<a@there.example>", test.code)
			c.command("RCPT TO:<b@there.example>", test.code) // decided by the cached result
			if queried.Load() != test.queried {
				t.Errorf("asked %d times, want %d", queried.Load(), test.queried)
			}
		})
	}
}
