package smtp_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// trusting returns a policy that lets a network relay, and everyone send to example.org.
func trusting(t *testing.T, network string) smtp.Policy {
	p := testPolicy(t, `rcpt.domain == "example.org" || client.ip in nets.`+network)
	p.Clients = &rules.Clients{Rcpt: p.Rcpt.(smtp.Rules)}
	return p
}

func TestUnexpectedProxyHeaderEndsTheConnection(t *testing.T) {
	const version1 = "PROXY TCP4 203.0.113.9 127.0.0.1 4000 25\r\n"
	const version2 = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\xcb\x00\x71\x09\x7f\x00\x00\x01\x0f\xa0\x00\x19"
	failed := make(chan smtp.Rejection, 1)
	listeners := []smtp.Listener{
		{Name: "plain"}, {Name: "other", Proxy: "nobody"}, {Name: "tolerant", Options: smtp.ListenerOptions{BareLF: "loopback"}},
		{Name: "implicit", TLS: smtp.TLSImplicit}, {Name: "pausing"}, {Name: "listed", Proxy: "loopback"},
	}
	for i := range listeners {
		listeners[i].Address = "127.0.0.1:0"
	}
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = listeners
		o.OnSessionFailed = func(r smtp.Rejection) { failed <- r }
		pause, _ := o.Policy.Env.Template(`${client.listener == "pausing" ? "30s" : ""}`)
		o.Policy.Connect = smtp.Rules{{Name: "pause", Effects: rules.Effects{Delay: pause}}}
	})
	expectRecord := func(c *client) {
		t.Helper()
		c.expectClose()
		select {
		case r := <-failed:
			if !strings.Contains(r.Reply, "listeners[].proxy") {
				t.Errorf("listener %s: the record %q does not name the setting", r.Client.Listener, r.Reply)
			}
		case <-time.After(time.Minute):
			t.Fatal("the failure was not recorded")
		}
	}
	for i, l := range listeners {
		for _, header := range []string{version1, version2} {
			c := dial(t, h.server.Addresses()[i].String())
			if l.Name == "listed" { // only the first header is the balancer's
				c.write(header)
			}
			c.write(header + "EHLO client.example\r\n")
			if l.Name != "implicit" {
				if l.Name != "pausing" {
					c.expectReply("220")
				}
				c.expectReply("421 4.3.5")
			}
			expectRecord(c)
		}
	}

	inPieces := h.dial()
	inPieces.expectReply("220")
	inPieces.command("", "500")
	inPieces.command("", "500")
	inPieces.command("\x00", "421 4.3.5")
	expectRecord(inPieces)

	missing := dial(t, h.server.Addresses()[len(listeners)-1].String())
	missing.write("EHLO client.example\r\n")
	expectRecord(missing)
}

func TestOwnClientsMayOpenMoreConnections(t *testing.T) {
	for _, test := range []struct {
		network             string
		listenerLimit, want int
	}{{"nobody", 0, 2}, {"loopback", 0, 5}, {"loopback", 3, 3}} {
		h := open(t, func(o *smtp.Options) {
			o.Policy = trusting(t, test.network)
			o.Limits = smtp.Limits{PerClient: 2, PerOwnClient: 5}
			o.Listeners[0].Options.PerClient = test.listenerLimit
		})
		for range test.want {
			h.dial().expectReply("220")
		}
		h.dial().expectReply("421 4.7.0")
	}
}

func TestOwnClientsLearnThatTheirMessageIsTooLarge(t *testing.T) {
	content := strings.Repeat(strings.Repeat("x", 78)+"\r\n", 2000)
	for _, network := range []string{"loopback", "nobody"} {
		h := open(t, func(o *smtp.Options) {
			o.Policy = trusting(t, network)
			o.Limits.MaxMessageBytes = 1000
		})
		for _, chunked := range []bool{false, true} {
			c := h.dial()
			c.expectReply("220")
			c.command("EHLO scanner.example", "250")
			c.command("MAIL FROM:<a@example.net>", "250")
			c.command("RCPT TO:<b@example.org>", "250")
			if chunked {
				c.write(fmt.Sprintf("BDAT %d LAST\r\n%s", len(content), content))
			} else {
				c.command("DATA", "354")
				c.write(content + ".\r\n")
			}
			c.expectReply("552 5.3.4")
			if network == "nobody" {
				c.expectClose()
				continue
			}
			c.send("Subject: smaller\r\n\r\n")
		}
	}
}
