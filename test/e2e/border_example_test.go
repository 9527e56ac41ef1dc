package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/policy/filter/filtertest"
	"quorumta/smtp/smtptest"
)

// orchardZone is the DNS zone for the border example.
const orchardZone = `$ORIGIN example.
@            60 IN SOA ns. noc. 1 60 60 60 60
buyer        60 IN A 192.0.2.1
_dmarc.bank  60 IN TXT "v=DMARC1; p=reject"
bank         60 IN A 192.0.2.3
`

// scorePattern matches the spam score that a test message requests, such as score=7.0.
var scorePattern = regexp.MustCompile(`score=([0-9.]+)`)

// fakeSpamd runs a spamd that reports the score written in the message, and returns its address.
func fakeSpamd(t *testing.T) string {
	return filtertest.Listen(t, func(c net.Conn) {
		all, _ := io.ReadAll(c)
		score := "0"
		if m := scorePattern.FindSubmatch(all); m != nil {
			score = string(m[1])
		}
		if strings.HasPrefix(string(all), "PING") {
			_, _ = io.WriteString(c, "SPAMD/1.5 0 PONG\r\n")
			return
		}
		_, _ = fmt.Fprintf(c, "SPAMD/1.1 0 EX_OK\r\nSpam: False ; %s / 5.0\r\n\r\nWORDS\r\n", score)
	})
}

// fakeClamd runs a clamd that reports a virus in messages containing "worm", and returns its address.
func fakeClamd(t *testing.T) string {
	return filtertest.Listen(t, func(c net.Conn) {
		in := bufio.NewReader(c)
		if command, _ := in.ReadString(0); command != "zINSTREAM\x00" {
			_, _ = io.WriteString(c, "PONG\x00")
			return
		}
		var stream strings.Builder
		for length := [4]byte{1}; length != [4]byte{}; {
			if _, err := io.ReadFull(in, length[:]); err != nil {
				return
			}
			n := int64(length[1])<<16 | int64(length[2])<<8 | int64(length[3])
			if _, err := io.CopyN(&stream, in, n); err != nil {
				return
			}
		}
		resp := "stream: OK\x00"
		if strings.Contains(stream.String(), "worm") {
			resp = "stream: Apple.Worm FOUND\x00"
		}
		_, _ = io.WriteString(c, resp)
	})
}

// The border example scans untrusted mail before accepting it, and relays good mail to the internal servers.
func TestBorderExample(t *testing.T) {
	t.Parallel()
	var mail smtptest.NextHop
	behind := startMailertableHop(t, &mail)
	address := testenv.ReserveAddress(t).String()
	spamd, clamd := fakeSpamd(t), fakeClamd(t)
	c := exampleNode(t, "border", map[string]string{
		"example.zone": orchardZone, "domains": "orchard.example " + behind + "\ncider.example " + behind + "\n",
	}, func(config string) string {
		config = replaceOnce(t, config, `address: ":25"`, `address: "`+address+`", proxy: balancer`)
		config = replaceOnce(t, config, "nets: {", "nets: {balancer: [127.0.0.1], ")
		config = replaceOnce(t, config, "127.0.0.1:783", spamd)
		config = replaceOnce(t, config, "/run/clamav/clamd.ctl", `"`+clamd+`"`)
		config = replaceOnce(t, config, "delay: 2s", "delay: 1ms")
		return config + "dns: {zones: {example: {file: example.zone}}}\n"
	})
	const outside, inside = "198.51.100.9", "10.4.0.7"
	attached := func(name string) string {
		return "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nx\r\n--b\r\nContent-Disposition: attachment; filename=\"" + name + "\"\r\n\r\nx\r\n--b--\r\n"
	}
	for _, x := range []struct{ name, client, from, to, text, refused, has string }{
		{"somebody", outside, "eve@buyer.example", "finn@orchard.example", "\r\nx\r\n", "", "\r\nAuthentication-Results: gate.orchard.example"},
		{"nobody", outside, "eve@buyer.example", "hans@orchard.example", "\r\nx\r\n", "550 5.1.1 No such user: hans", ""},
		{"another shop", outside, "eve@buyer.example", "till@cider.example", "\r\nx\r\n", "", ""},
		{"elsewhere", outside, "eve@buyer.example", "x@elsewhere.example", "\r\nx\r\n", "550", ""},
		{"a worm", outside, "eve@buyer.example", "finn@orchard.example", "\r\nworm\r\n", "554 5.7.1 Virus found: Apple.Worm", ""},
		{"a worm from inside", inside, "finn@orchard.example", "greta@orchard.example", "\r\nworm\r\n", "554", ""},
		{"a program", outside, "eve@buyer.example", "finn@orchard.example", attached("Invoice.PDF.exe"), "554 5.7.1 Programs", ""},
		{"a picture", outside, "eve@buyer.example", "finn@orchard.example", attached("apple.png"), "", "apple.png"},
		{"replica watches", outside, "eve@buyer.example", "finn@orchard.example", "\r\nx\r\n", "550 5.7.1 Unsolicited offers are not accepted", ""},
		{"much spam", outside, "eve@buyer.example", "finn@orchard.example", "\r\nscore=13.0\r\n", "554 5.7.1 This looks like spam: 13.0", ""},
		{"some spam", outside, "eve@buyer.example", "finn@orchard.example", "X-Junk: no\r\n\r\nscore=7.5\r\n", "", "\r\nX-Junk: yes"},
		{"a forged bank", outside, "help@bank.example", "finn@orchard.example", "\r\nx\r\n", "", "\r\nX-Junk: yes"},
		{"spam from inside", inside, "finn@orchard.example", "greta@orchard.example", "\r\nscore=13.0\r\n", "", "score"},
	} {
		err := sendText(address, x.client, x.from, x.to, "From: <"+x.from+">\r\nSubject: "+x.name+"\r\n"+x.text)
		if x.refused == "" && err != nil || x.refused != "" && (err == nil || !strings.HasPrefix(strings.Replace(err.Error(), `"`, "", 1), x.refused)) {
			t.Errorf("%s: send = %v, want rejection %q", x.name, err, x.refused)
		}
		waitEmpty(t, c)
		got := mail.WithSubject(x.name)
		switch {
		case (x.refused == "") != (len(got) == 1):
			t.Errorf("%s: arrived %d times, want once if accepted and never if rejected", x.name, len(got))
		case len(got) == 1 && (!strings.Contains(got[0].Content, x.has) || strings.Contains(got[0].Content, "X-Junk: no")):
			t.Errorf("%s: %q is missing in\n%s", x.name, x.has, got[0].Content)
		}
	}
}
