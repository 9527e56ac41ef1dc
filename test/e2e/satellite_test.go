package e2e

import (
	"context"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

const millZone = `$ORIGIN mill.example.
@    60 IN SOA ns.mill.example. admins.mill.example. 1 60 60 60 60
out1 60 IN A 127.0.0.2
out2 60 IN A 127.0.0.1
`

// In the satellite example, mail from local programs goes to the smarthost that is up, rewritten according to
// the tables.
func TestSatelliteExample(t *testing.T) {
	t.Parallel()
	cert := testenv.SelfSignedCert(t, "out2.mill.example")
	hop := newSmarthost(cert, "loom4", "a thread")
	_, port, err := net.SplitHostPort(hop.Start(t))
	if err != nil {
		t.Fatal(err)
	}
	in := testenv.ReservePort(t)
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(in))
	c := exampleNode(t, "satellite", map[string]string{
		"smarthost.secret": "a thread\n", "mill.zone": millZone, "root.pem": string(cert.CertPEM),
	}, func(config string) string {
		config = replaceOnce(t, config, "127.0.0.1:25", address)
		config = replaceOnce(t, config, "auth: {user", "tls: {ca: root.pem}, auth: {user")
		return strings.ReplaceAll(config, `:587"`, ":"+port+`"`) + "dns: {zones: {mill.example: {file: mill.zone}}}\n"
	})
	for _, x := range []struct {
		name, from, to, fields string
		sender                 string
		arrives                []string
		has, missing           string
	}{
		{name: "a whole address", from: "patterns@mill.example", to: "ada@silk.example", fields: "From: patterns@mill.example",
			sender:  "patterns@mill.example",
			arrives: []string{"ada@silk.example"}, has: `(?m)^Date: .*\r\n(.*\r\n)*?Message-ID: <|^Message-ID: <.*\r\n(.*\r\n)*?Date: `},
		{name: "an account of the table", from: "weaver", to: "ada@silk.example", fields: "From: The loom <weaver>\r\nX-PHP-Script: /srv/loom.php",
			sender: "patterns@mill.example", arrives: []string{"ada@silk.example"}, has: `(?m)^From: The loom <patterns@mill\.example>`, missing: "X-PHP"},
		{name: "another account", from: "dyer", to: "ada@silk.example", fields: "From: dyer",
			sender: "admins@mill.example", arrives: []string{"ada@silk.example"}, has: `(?m)^From: <?dyer@loom4\.mill\.example`},
		{
			name: "to root", from: "dyer", to: "Root", sender: "admins@mill.example",
			arrives: []string{"admins@mill.example"}, has: `(?m)^From: .*dyer@loom4\.mill\.example`,
		},
		{
			name: "to an alias of an alias", from: "dyer", to: "weaver@localhost", sender: "admins@mill.example",
			arrives: []string{"admins@mill.example", "patterns@mill.example"},
		},
		{
			name: "to an account without an alias", from: "dyer", to: "spinner@loom4.mill.example",
			sender: "admins@mill.example", arrives: []string{"admins@mill.example"},
		},
		{name: "to nobody", from: "dyer", to: "monitor"},
		{name: "a report", to: "ada@silk.example", arrives: []string{"ada@silk.example"}},
	} {
		t.Run(x.name, func(t *testing.T) {
			id := dialSMTP(t, address).sendMessage(x.from, x.to, "", strings.TrimPrefix(x.fields+"\r\n", "\r\n")+"Subject: "+x.name+"\r\n\r\n..\r\nx")
			var to []string
			waitEmpty(t, c)
			for _, a := range hop.WithSubject(x.name) {
				to = append(to, a.To...)
				if a.From != x.sender || a.Login != "loom4" || !a.TLS || !strings.HasSuffix(a.Content, "\r\n\r\n.\r\nx\r\n") {
					t.Errorf("%s: arrived as %+v, want the mapped sender, login loom4, TLS and an unchanged body", id, a)
				}
				if !regexp.MustCompile(x.has).MatchString(a.Content) || x.missing != "" && strings.Contains(a.Content, x.missing) {
					t.Errorf("%s: wanted %s, and no %q, in\n%s", id, x.has, x.missing, a.Content)
				}
			}
			slices.Sort(to)
			if !slices.Equal(to, x.arrives) {
				t.Errorf("%s: arrived for %q, want %q", id, to, x.arrives)
			}
		})
	}
	t.Run("what is refused comes back to the administrators", func(t *testing.T) {
		dialSMTP(t, address).sendMessage("dyer", "gone@silk.example", "", "Subject: lost\r\n\r\nx")
		waitFor(t, "the report", func(context.Context) bool {
			return slices.ContainsFunc(hop.Messages(), func(m smtptest.Message) bool {
				return m.From == "" && slices.Equal(m.To, []string{"admins@mill.example"}) && strings.Contains(m.Content, "gone@silk.example")
			})
		})
	})
	dialSMTP(t, address).command("MAIL FROM:<dyer> SIZE=20000001", 552)
}
