package compile

import (
	"strings"
	"testing"
)

// verdictOn returns the first letters of the findings that ReviewTables has for a configuration as for reviewed: d for a
// defect, and w for a warning.
func verdictOn(t *testing.T, settings, lines string) string {
	t.Helper()
	var letters strings.Builder
	for _, x := range ReviewTables(reviewed(t, settings, lines), nil) {
		if !x.InTable {
			t.Errorf("%s would keep an edit of the file from being loaded", x)
		}
		letters.WriteString(map[bool]string{true: "d", false: "w"}[x.IsDefect])
	}
	return letters.String()
}

func TestAccessTableBelowTheAcceptingRule(t *testing.T) {
	const (
		trusted  = `{name: trusted, if: client.ip in nets.trusted, do: accept}, `
		inbound  = `{name: in, if: 'rcpt.domain == "corp.example"', do: accept}, `
		bySender = `{name: senders, verdict: lookups.t.find(sender)}, `
		byClient = `{name: clients, verdict: 'lookups.t.find([client.name, client.ip])'}, `
		spam     = "spam.example REJECT We want no mail from you"
	)
	for _, c := range []struct{ rules, lines, want string }{
		{trusted + bySender, spam, "d"},
		{trusted + bySender, "good.example OK\nspam.example 550 No", "d"},
		{trusted + inbound + byClient, spam, "d"},
		{bySender + trusted, spam, ""},
		{trusted + bySender + inbound, spam, ""},
		{trusted + byClient, spam, ""},
		{trusted + inbound + byClient, "partner.example RELAY\nold.partner.example REJECT", ""},
		{trusted + bySender, "corp.example 530 5.7.0 Log in", ""},
	} {
		settings := "nets: {trusted: [10.0.0.0/8]}\nlookups: [{name: t, file: t}]\npolicy: {rcpt: [" + c.rules + "]}"
		if got := verdictOn(t, settings, c.lines); got != c.want {
			t.Errorf("%s with %q: got %q, want %q", c.rules, c.lines, got, c.want)
		}
	}
}

func TestLockedOutWebUsers(t *testing.T) {
	sha := "$6$salt$" + strings.Repeat("a", 86)
	bcrypt := "$2y$05$" + strings.Repeat("e", 53)
	for _, c := range []struct{ operators, lines, want string }{
		{"Lena", "lena:" + sha + "\ntom:" + bcrypt + "\nann:!" + sha, ""},
		{"lena", "lena:" + sha + " # Lena Meyer", "d"},
		{"lena", "lena:" + bcrypt + " # Lena Meyer", "d"},
		{"lena", `lena:"` + sha + `"`, "d"},
		{"lena", "lena:" + sha + "\n'tom':" + sha, "d"},
		{"lena", "lena:" + sha + "\nLena:" + sha, "d"},
		{"lena", "lena:" + sha + "\ntom", "d"},
		{"lean", "lena:" + sha, "d"},
		{"tim, tom", "tim:" + sha, "w"}, // tom has been revoked
	} {
		settings := `web: {listen: "127.0.0.1:8443", tls: "off", passwords: t}
applications: [{name: billing, clients: [10.0.0.1], operator: [` + c.operators + "]}]"
		if got := verdictOn(t, settings, c.lines); got != c.want {
			t.Errorf("%s with %q: got %q, want %q", c.operators, c.lines, got, c.want)
		}
	}
}
