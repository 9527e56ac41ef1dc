package smtp_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"quorumta/policy/applications"
	"quorumta/queue/event"
	"quorumta/smtp"
)

// declare makes 127.0.0.1 a client of e.
func declare(o *smtp.Options, e applications.Entry) {
	e.Networks = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	o.Policy.Applications = applications.NewSet([]*applications.Entry{&e}, o.Policy.Env)
}

func TestClientsOfAnEntryGetRepairsUnlessStrict(t *testing.T) {
	h := open(t, func(o *smtp.Options) { declare(o, applications.Entry{Name: "scanners"}) })
	c := h.dialAndGreet()
	c.command("MAIL FROM:<scanner>", "250")
	c.command("RCPT TO:<ann@corp.example>", "250")
	c.command("DATA", "354")
	a := h.accepted(idOf(t, c.command("Subject: scan\n\nx\r\n.", "250")))
	if a.Owner().Name != "scanners" || a.Envelope.From.Domain != "relay1.example.com" || !a.OwnClient || !strings.Contains(fmt.Sprint(a.Header), "Message-ID") {
		t.Errorf("the message was stored as %+v", a)
	}

	c = open(t, func(o *smtp.Options) {
		declare(o, applications.Entry{Name: "scanners"})
		o.Listeners[0].Options.Strict = "loopback"
	}).dialAndGreet()
	c.command("MAIL FROM:<scanner>", "501")
	c.send("Subject: scan\r\n\r\nx\r\n")
	c.sendRefused("Subject: scan\n\nx\r\n", "5")
}

func TestSizeLimitOfAnEntry(t *testing.T) {
	const limit = 100_000
	h := open(t, func(o *smtp.Options) {
		declare(o, applications.Entry{Name: "scanners", MaxMessageBytes: limit})
		o.Listeners[0].Options.Strict = "loopback" // BDAT is not offered together with bare LFs
	})
	content := func(size int) string { return "A: b\r\n\r\n" + strings.Repeat("x", size-10) + "\r\n" }
	c := h.dialAndGreet()
	c.sendRefused(content(limit+1), "552 5.3.4")
	c.sendRefused(content(5*limit), "552 5.3.4")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.write(fmt.Sprintf("BDAT %d LAST\r\n%s", 3*limit, content(3*limit)))
	c.expectReply("552 5.3.4")
	c.send("A: b\r\n\r\n" + strings.Repeat("xxxxxx\r\n", limit/8-1))
	if n := h.count(); n != 1 {
		t.Errorf("%d messages were stored, want 1", n)
	}
}

func TestClientsOfAnEntryWaitDuringAnOutage(t *testing.T) {
	for _, fallbackQueue := range []string{"", "nobody"} {
		x := openDuringOutage(t, func(o *smtp.Options) {
			o.Policy = testPolicy(t, "false")
			o.Listeners[0].Options.FallbackQueue = fallbackQueue
			declare(o, applications.Entry{Name: "scanners"})
		})
		c := x.dialWaiting()
		x.dialUntrusted().expectReply("421")
		close(x.ended)
		c.expectReply("220")
	}
}

func TestSandboxIsStoredWithTheMessage(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		declare(o, applications.Entry{Name: "staging", Sandbox: &applications.Sandbox{Application: "staging"}})
	})
	if a := h.accepted(h.dialAndGreet().send("Subject: x\r\n\r\nx\r\n")); a.Sandbox.Application != "staging" {
		t.Errorf("the sandbox is %+v", a.Sandbox)
	}
}

// BenchmarkApplications accepts messages from the last of many applications, whose networks have several lengths.
func BenchmarkApplications(b *testing.B) {
	for _, count := range []int{1, 5000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			senders := new(applications.Senders)
			if err := senders.Add("example.net"); err != nil {
				b.Fatal(err)
			}
			var entries []*applications.Entry
			for i := range count {
				network := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), 0}), 24+i%9)
				entries = append(entries, &applications.Entry{
					Name: fmt.Sprint("app", i), Networks: []netip.Prefix{network}, Users: []string{fmt.Sprint("user", i)}, Senders: senders,
				})
			}
			entries[count-1].Networks = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
			h := open(b, func(o *smtp.Options) { o.Policy.Applications = applications.NewSet(entries, o.Policy.Env) })
			c := h.dialAndGreet()
			b.ReportAllocs()
			for b.Loop() {
				c.send("From: a@example.net\r\n\r\nx\r\n")
			}
		})
	}
}

func TestReplayTellsAPIKeysFromUsers(t *testing.T) {
	p := testPolicy(t, "false")
	p.Applications = applications.NewSet([]*applications.Entry{{Name: "erp"}, {Name: "billing", Users: []string{"erp"}}}, p.Env)
	r, err := smtp.NewReplayer(smtp.Options{Hostname: "relay1.example.com", Policy: p, Listeners: []smtp.Listener{{Name: "api", IsAPI: true}, {Name: "mx"}}})
	if err != nil {
		t.Fatal(err)
	}
	for listener, want := range map[string]string{"api": "erp", "mx": "billing"} {
		m := &smtp.RecordedMail{
			Client: event.Client{IP: "192.0.2.1", Login: "erp", Listener: listener}, Stage: "rcpt", From: "a@example.net", To: []string{"b@example.org"},
		}
		if got := r.Replay(t.Context(), m).Application; got != want {
			t.Errorf("listener %s: the application is %q, want %q", listener, got, want)
		}
	}
}
