package smtp_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/policy/filter"
	"quorumta/smtp"
)

// withPlaintextLogins starts a server that lets the named network log in without TLS.
func withPlaintextLogins(t *testing.T, network string, mode smtp.TLSMode) *testServer {
	return open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = []smtp.Listener{
			{Name: "devices", Address: "127.0.0.1:0", TLS: mode, Logins: []string{"staff"}, Options: smtp.ListenerOptions{PlaintextLogins: network}},
		}
		o.Policy = testPolicy(t, `client.login != ""`)
		o.Policy.Logins = fakeLogins{}
	})
}

func TestPlaintextLoginsDependOnNetwork(t *testing.T) {
	for _, test := range []struct {
		network string
		mode    smtp.TLSMode
		want    string
	}{
		{"loopback", smtp.TLSOffer, "235"}, {"loopback", smtp.TLSOff, "235"}, {"loopback", smtp.TLSRequire, "530"},
		{"nobody", smtp.TLSOffer, "538"}, {"", smtp.TLSOffer, "538"},
	} {
		c := withPlaintextLogins(t, test.network, test.mode).dial()
		c.expectReply("220")
		if offers := c.command("EHLO x", "250"); strings.Contains(offers, "AUTH") != (test.want == "235") {
			t.Errorf("%+v: the reply to EHLO is %q", test, offers)
		}
		c.command(plain("scanner", "sesame"), test.want)
	}
}

func TestPlaintextLoginEndsAtSTARTTLS(t *testing.T) {
	c := withPlaintextLogins(t, "loopback", smtp.TLSOffer).dialAndGreet()
	c.command(plain("scanner", "sesame"), "235")
	c.command("MAIL FROM:<>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("STARTTLS", "220")
	c = &client{t: t, conn: tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true})}
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<>", "250")
	c.command("RCPT TO:<b@example.org>", "550")
	c.command("RSET", "250")
	c.command(plain("scanner", "sesame"), "235")
}

// A connection waits for the name only if a filter uses it, and only once. A lookup that a filter has given up does
// not count as a failure for a rule.
func TestFiltersWaitBrieflyForClientName(t *testing.T) {
	for name, test := range map[string]struct {
		ignoresClient, off, slow, required bool
		lookups                            int32
		want                               string // the name and NameFailed of the last message
	}{
		"fast":              {lookups: 1, want: "pc.example false"},
		"slow":              {slow: true, lookups: 1, want: " true"},
		"slow but required": {slow: true, required: true, lookups: 2, want: "pc.example false"},
		"virus scanner":     {ignoresClient: true, want: " false"},
		"turned off":        {off: true, required: true, want: " false"},
	} {
		var lookups atomic.Int32
		var seen atomic.Pointer[filter.Client]
		f := &fakeFilter{find: func(m *filter.Mail, _ string) (filter.Finding, error) {
			seen.Store(&m.Client)
			return filter.Finding{}, nil
		}}
		c := open(t, func(o *smtp.Options) {
			o.Listeners[0].Options.NoReverseDNS = test.off
			o.Policy.ClientNames = test.required
			o.Policy.Inspection.Filters = filter.Chain{{Name: "scan", IgnoresClient: test.ignoresClient, Filter: f}}
			o.LookupReverse = func(ctx context.Context, _ netip.Addr) (string, error) {
				lookups.Add(1)
				if deadline, _ := ctx.Deadline(); test.slow && time.Until(deadline) <= 2*time.Second {
					return "", errors.New("timeout")
				}
				return "pc.example", nil
			}
		}).dialAndGreet()
		c.send("Subject: first\r\n")
		c.send("Subject: second\r\n")
		if got := fmt.Sprintf("%s %t", seen.Load().Name, seen.Load().NameFailed); got != test.want || lookups.Load() != test.lookups {
			t.Errorf("%s: the filter saw %q after %d lookups, want %q after %d", name, got, lookups.Load(), test.want, test.lookups)
		}
	}
}
