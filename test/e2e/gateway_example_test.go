package e2e

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/policy/filter/filtertest"
	"quorumta/smtp/smtptest"
)

// fakeMilter runs a milter that quarantines messages containing "odd" and adds a header to every message. It
// returns the address.
func fakeMilter(t *testing.T) string {
	return filtertest.Listen(t, func(c net.Conn) {
		send := func(packet string) {
			_, _ = c.Write(append([]byte{0, 0, 0, byte(len(packet))}, packet...))
		}
		body := ""
		for {
			var length [4]byte
			if _, err := io.ReadFull(c, length[:]); err != nil {
				return
			}
			packet := make([]byte, int(length[2])<<8|int(length[3]))
			if _, err := io.ReadFull(c, packet); err != nil {
				return
			}
			switch packet[0] {
			case 'O': // version 6; adds headers, quarantines, and wants all protocol steps
				send("O\x00\x00\x00\x06\x00\x00\x00\x21\x00\x00\x00\x00")
			case 'B':
				body += string(packet[1:])
				send("c")
			case 'E':
				if strings.Contains(body, "odd") {
					send("qlooks odd\x00")
				}
				send("hX-Looked-At\x00yes\x00")
				send("c")
				body = ""
			case 'D', 'A': // macros and aborts get no response
			case 'Q':
				return
			default:
				send("c")
			}
		}
	})
}

// The gateway example relays mail in both directions between the internet and the internal servers, and
// greylists new clients.
func TestGatewayExample(t *testing.T) {
	t.Parallel()
	table, err := os.ReadFile("../../deploy/examples/gateway/routes")
	if err != nil {
		t.Fatal(err)
	}
	var servers, barges, books, outside smtptest.NextHop
	routes := strings.NewReplacer("[mail.canal.example]", startMailertableHop(t, &servers), "[barges.canal.example]", startMailertableHop(t, &barges),
		"[books.canal.example]:2525", startMailertableHop(t, &books)).Replace(string(table))
	address := testenv.ReserveAddress(t).String()
	c := exampleNode(t, "gateway", map[string]string{"routes": routes}, func(config string) string {
		config = replaceOnce(t, config, `address: ":25"`, `address: "`+address+`", proxy: balancer`)
		config = replaceOnce(t, config, "nets: {", "nets: {balancer: [127.0.0.1], ")
		config = replaceOnce(t, config, "127.0.0.1:8891", fakeMilter(t))
		return replaceOnce(t, config, "[out.provider.example]", `["`+startMailertableHop(t, &outside)+`"]`)
	})
	const inside, known, untrusted = "10.8.0.7", "203.0.113.40", "198.51.100.200"
	for _, x := range []struct {
		name, client, from, to, refused string
		at                              *smtptest.NextHop
	}{
		{"in", known, "eve@buyer.example", "ann@canal.example", "", &servers},
		{"to a server of its own", known, "eve@buyer.example", "tolls@canal.example", "", &books},
		{"below the domain", known, "eve@buyer.example", "cy@lock3.canal.example", "", &barges},
		{"out", inside, "ann@canal.example", "eve@buyer.example", "", &outside},
		{"between servers", inside, "ann@canal.example", "cy@lock3.canal.example", "", &barges},
		{"relaying", known, "eve@buyer.example", "x@elsewhere.example", "550", nil},
		{"a network", "198.51.100.7", "eve@buyer.example", "ann@canal.example", "550 5.7.1 Your network sends nothing but spam", nil},
		{"a sender", known, "news17@buyer.example", "ann@canal.example", "550 5.7.1 Newsletters are not accepted", nil},
		{"a sender's domain", known, "eve@big.bargain.example", "ann@canal.example", "550 5.7.1 Sender domain is blocked", nil},
		{"somebody new", untrusted, "eve@buyer.example", "ann@canal.example", "450 4.7.1", nil},
	} {
		err := sendText(address, x.client, x.from, x.to, "Subject: "+x.name+"\r\n\r\nx\r\n")
		if x.refused == "" && err != nil || x.refused != "" && (err == nil || !strings.HasPrefix(strings.Replace(err.Error(), `"`, "", 1), x.refused)) {
			t.Errorf("%s: send = %v, want rejection %q", x.name, err, x.refused)
		}
		waitEmpty(t, c)
		if x.at == nil {
			continue
		}
		if got := x.at.WithSubject(x.name); len(got) != 1 || !strings.Contains(got[0].Content, "\r\nX-Looked-At: yes\r\n") {
			t.Errorf("%s: arrived as %+v, want one message with the milter's header", x.name, got)
		}
	}
	if err := sendText(address, known, "eve@buyer.example", "ann@canal.example", "Subject: held\r\n\r\nodd\r\n"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the message to be held", func(ctx context.Context) bool {
		var page struct{ Messages []struct{ ID string } }
		return c.Query(ctx, &page, "queue", "list", "--state", "held") == nil && len(page.Messages) == 1 && releaseMessage(ctx, c, page.Messages[0].ID)
	})
	waitEmpty(t, c)
	if got := servers.WithSubject("held"); len(got) != 1 {
		t.Errorf("the released message arrived %d times, want 1", len(got))
	}
}

// releaseMessage runs "queue release" and reports whether it succeeded.
func releaseMessage(ctx context.Context, c *harness.Cluster, id string) bool {
	_, err := c.Nodes[0].Command(ctx, "queue", "release", id)
	return err == nil
}
