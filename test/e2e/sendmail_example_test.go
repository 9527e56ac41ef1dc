package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/smtp"
	"os"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

const quayZones = `$ORIGIN example.
@         60 IN SOA ns. noc. 1 60 60 60 60
buyer     60 IN A 192.0.2.1
offers    60 IN A 192.0.2.1
b7.dialup 60 IN A 198.51.100.7
quay      60 IN A 192.0.2.2
`

const quayClients = `$ORIGIN arpa.
@                       60 IN SOA ns. noc. 1 60 60 60 60
7.100.51.198.in-addr    60 IN PTR b7.dialup.example.
`

// sendFrom sends a message with a PROXY header that names client, and returns any rejection.
func sendFrom(address, client, from, to, subject string) error {
	return sendText(address, client, from, to, fmt.Sprintf("From: <%s>\r\nSubject: %s\r\n\r\nx\r\n", from, subject))
}

// sendText is like sendFrom, but takes the complete message.
func sendText(address, client, from, to, text string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := fmt.Fprintf(conn, "PROXY TCP4 %s 192.0.2.25 40000 25\r\n", client); err != nil {
		return err
	}
	c, err := smtp.NewClient(conn, "hub.quay.example")
	if err != nil {
		return err
	}
	if err := errors.Join(c.Mail(from), c.Rcpt(to)); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, text)
	return errors.Join(err, w.Close())
}

// In the Sendmail example, Sendmail's tables decide who may send and where mail goes.
func TestSendmailExample(t *testing.T) {
	t.Parallel()
	table, err := os.ReadFile("../../deploy/examples/sendmail/mailertable")
	if err != nil {
		t.Fatal(err)
	}
	var mail, docks smtptest.NextHop
	routes := strings.NewReplacer("[mail.quay.example]", startMailertableHop(t, &mail), "[docks.quay.example]", startMailertableHop(t, &docks)).
		Replace(string(table))
	address := testenv.ReserveAddress(t).String()
	c := exampleNode(t, "sendmail", map[string]string{
		"example.zone": quayZones, "arpa.zone": quayClients, "mailertable": routes + "buyer.example " + "esmtp:" + startMailertableHop(t, &docks) + "\n",
	}, func(config string) string {
		config = replaceOnce(t, config, `address: ":25"`, `address: "`+address+`", proxy: balancer`)
		config = replaceOnce(t, config, "nets: {", "nets: {balancer: [127.0.0.1], ")
		return config + "dns: {zones: {example: {file: example.zone}, arpa: {file: arpa.zone}}}\n"
	})
	const outside, inside = "198.51.100.9", "10.30.1.2"
	for _, x := range []struct{ name, client, from, to, refused, arrives string }{
		{"RELAY", inside, "backup@crane3.quay.example", "eve@buyer.example", "", "noc@quay.example to eve@buyer.example"},
		{"a whole address in genericstable", inside, "ann@quay.example", "eve@buyer.example", "", "ann.berg@quay.example to eve@buyer.example"},
		{"no RELAY", outside, "eve@buyer.example", "x@elsewhere.example", "550", ""},
		{"ours", outside, "eve@buyer.example", "ann@quay.example", "", "eve@buyer.example to ann@quay.example"},
		{"below ours", outside, "eve@buyer.example", "cy@yard.quay.example", "", "eve@buyer.example to cy@yard.quay.example"},
		{"an error for a net", "203.0.113.4", "eve@buyer.example", "ann@quay.example", "550 5.7.1 Send through your provider", ""},
		{"OK in it", "203.0.113.25", "eve@buyer.example", "ann@quay.example", "", "eve@buyer.example to ann@quay.example"},
		{"OK is no RELAY", "203.0.113.25", "eve@buyer.example", "x@elsewhere.example", "550", ""},
		{"a client's name", "198.51.100.7", "eve@buyer.example", "ann@quay.example", "550", ""},
		{"a sender's domain", outside, "win@offers.example", "ann@quay.example", "550", ""},
		{"one of its senders", outside, "parts@offers.example", "ann@quay.example", "", "parts@offers.example to ann@quay.example"},
		{"a domain that is not there", outside, "eve@nowhere.example", "ann@quay.example", "553 5.1.8", ""},
		{"one with OK", outside, "log@crane.example", "ann@quay.example", "", "log@crane.example to ann@quay.example"},
		{"an error for a recipient", outside, "eve@buyer.example", "tides@quay.example", "550 5.7.1 Tides", ""},
		{"virtusertable", outside, "eve@buyer.example", "Hire@boats.example", "", "eve@buyer.example to ann@quay.example"},
		{"an alias there", outside, "eve@buyer.example", "crew@boats.example", "", "eve@buyer.example to ann@quay.example ben@quay.example"},
		{"nobody there", outside, "eve@buyer.example", "owner@boats.example", "550 5.1.1 No such user", ""},
		{"an error in mailertable", inside, "ann@quay.example", "x@sold.example", "", ""},
		{"an alias of the host", inside, "x@quay.example", "root@hub.quay.example", "", "x@quay.example to noc@quay.example"},
	} {
		err := sendFrom(address, x.client, x.from, x.to, x.name)
		if x.refused == "" && err != nil || x.refused != "" && (err == nil || !strings.HasPrefix(strings.Replace(err.Error(), `"`, "", 1), x.refused)) {
			t.Errorf("%s: send = %v, want rejection %q", x.name, err, x.refused)
		}
		waitEmpty(t, c)
		got := ""
		for _, a := range append(mail.WithSubject(x.name), docks.WithSubject(x.name)...) {
			slices.Sort(a.To)
			got = a.From + " to " + strings.Join(a.To, " ")
		}
		if got != x.arrives {
			t.Errorf("%s: arrived: %q, want %q", x.name, got, x.arrives)
		}
	}
}

// startMailertableHop runs a next hop and returns its address in mailertable syntax.
func startMailertableHop(t *testing.T, s *smtptest.NextHop) string {
	host, port, _ := net.SplitHostPort(s.Start(t))
	return "[" + host + "]:" + port
}
