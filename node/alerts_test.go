package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/delivery/limit"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/node/notify"
	"quorumta/smtp/smtptest"
	"quorumta/test/sim"
	"quorumta/toolchain/compile"
)

func TestAlertMailFollowsTheConfiguration(t *testing.T) {
	host := sim.NewNetwork().Host("hop")
	l, err := host.Listen("192.0.2.25:25")
	if err != nil {
		t.Fatal(err)
	}
	server := &smtptest.NextHop{OnRcpt: smtptest.RejectPrefix("unknown", "550 5.1.1 User unknown")}
	server.Serve(t, l)
	files := newPreviewFixture(t)
	files.writeKeys(t, "a.key")
	const hop = `{name: hop, hosts: [192.0.2.25]}`
	const signed = `routers: [` + hop + `], dkim: [{name: d, if: message.report, domain: '"x.example"', selector: '"s"', key: '%s'}]`
	for _, c := range []struct{ settings, received, failure string }{
		{fmt.Sprintf(signed, `"a.key"`), "q@x.example ops@x.example DKIM-Signature", ""},
		{fmt.Sprintf(signed, `from.domain + ".key"`), "q@x.example ops@x.example From", ""},
		{`routers: [` + hop + `], rewrites: [{name: r, to: 'address.local + "@y.example"'}]`, "q@y.example ops@y.example From", ""},
		{`routers: [{name: two, upstreams: [{hosts: [192.0.2.26]}, {hosts: [192.0.2.25]}]}]`, "q@x.example ops@x.example From", ""},
		{
			`routers: [{name: a, if: rcpt.local == "ops", redirect: {data: '"unknown@x.example, ann@x.example"'}}, ` + hop + `]`, "q@x.example ann@x.example From", "550 5.1.1",
		},
		{`routers: [{name: down, hosts: [192.0.2.26]}]`, "", syscall.ECONNREFUSED.Error()},
		{`routers: [{name: drop, accept: drop}]`, "", "discard"},
	} {
		f, err := config.LoadText(configText(t, c.settings), filepath.Join(files.dir, "quorumta.yaml"), config.Options{})
		if err != nil {
			t.Fatal(err)
		}
		var builder ruleBuilder
		r, err := builder.build(f, buildEnv{log: slog.New(slog.DiscardHandler), meter: func(string) metric.Meter { return noop.Meter{} }})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(r.discard)
		t.Cleanup(builder.resolver.Close)
		dial := func(ctx context.Context, to netip.AddrPort) (net.Conn, error) { return host.Dial(ctx, to.String()) }
		sender := notify.DirectSender{
			Router: r.Router, Transports: r.Transports, Outgoing: r.Outgoing, Sites: site.Options{SMTP: compile.SMTPClientOptions(f), Dial: dial},
		}
		from := mail.Address{Local: "q", Domain: "x.example"}
		accepted, err := sender.Send(t.Context(), from, mail.Address{Local: "ops", Domain: "x.example"},
			[]byte("From: q@x.example\r\n\r\nhello\r\n"), limit.Purpose{})
		received := server.TakeMessages()
		if accepted != len(received) || (err == nil) != (c.failure == "") || !strings.Contains(fmt.Sprint(err), c.failure) {
			t.Errorf("%s: Send() = %d, %v; want %d, %q", c.settings, accepted, err, len(received), c.failure)
		}
		var got string
		for _, m := range received {
			firstHeader, _, _ := strings.Cut(m.Content, ":")
			got += m.From + " " + strings.Join(m.To, " ") + " " + firstHeader
		}
		if got != c.received {
			t.Errorf("%s: received %q, want %q", c.settings, got, c.received)
		}
	}
}
