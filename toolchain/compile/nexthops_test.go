package compile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config/strict"
)

func TestImpossibleNextHopIsReported(t *testing.T) {
	f := loaded(t, t.TempDir(), map[string]string{
		"quorumta.yaml": strings.Replace(withTables, "mx: {}", `hosts: ["${lookups.virtual.find(rcpt)}"]`, 1),
		"nets":          "192.0.2.0/24\n", "list": "a.example\n", "shapes": "/a/ b\n", "x": "",
		"virtual": "a.example [192.0.2.1]:2525\nb.example [192.0.2.1] 2525\nc.example error:5.1.1 Closed in 2020\n",
	})
	if got := strict.Lines(newTableReview(f, nil).tableFindings(true)); len(got) != 1 ||
		!strings.Contains(got[0], "virtual:2") || !strings.Contains(got[0], "a number is not a host") {
		t.Errorf("tableFindings() = %q, want one warning about the number on line 2", got)
	}
}

func TestUnusableTableLinesAreNamed(t *testing.T) {
	const (
		verdict = `{name: x, verdict: lookups.t.find(sender)}`
		socket  = `transports: [{name: lmtp, lmtp: {socket: /run/lmtp}}]` + "\n"
	)
	for _, c := range []struct{ rules, router, more, value, want string }{
		{rules: verdict, value: "REJECT Go away"},
		{rules: verdict, value: "DUNNO"},
		{rules: verdict, value: "warn_if_reject reject_rbl_client bl.example, permit_mynetworks"},
		{rules: verdict, value: "FILTER smtp:[127.0.0.1]:10025"},
		{rules: verdict, value: "REJCT", want: "not a valid action"},
		{rules: verdict, value: "", want: "has no action"},
		{rules: verdict, value: "# spam", want: "has no action"},
		{rules: verdict, value: "reject_unknwon_sender_domain", want: "not supported"},
		{rules: verdict, value: "PREPEND text", want: "Name: value"},
		{rules: verdict, value: "FILTER smpt:[127.0.0.1]", want: "unknown transport"},
		{rules: `{name: x, verdict: 'client.tls ? "" : lookups.u.get(client.ip, lookups.t.find(sender))'}`, value: "REJCT", want: "not a valid action"},
		{rules: `{name: x, verdict: 'sender in lookups.t ? "REJECT" : ""'}`, value: ""},
		{rules: `{name: x, verdict: '"REJECT " + lookups.t.find(sender)'}`, value: "Go away"},
		{rules: `{name: x, if: 'lookups.t.find(sender) != "FRIEND"', verdict: lookups.t.find(sender)}`, value: "FRIEND"},
		{router: "name: out", value: "relay:[192.0.2.1]"},
		{router: "name: out", value: "smtp:"},
		{router: "name: out", value: "discard:"},
		{router: "name: out", more: socket, value: "lmtp:///run/dovecot/lmtp"},
		{router: "name: out", more: socket, value: "lmtp://run/dovecot/lmtp"},
		{router: "name: out", value: "smpt:[192.0.2.1]", want: "unknown transport"},
		{router: "name: out", value: "smtp://ann:secret@192.0.2.1:2525", want: "is a URL"},
		{router: "name: out", value: "[192.0.2.1]\n c.example smtp:[192.0.2.2]", want: "must come before all hosts"},
		{router: `name: out, if: 'lookups.t.find(rcpt) != "local:"'`, value: "local:"},
	} {
		path := filepath.Join(t.TempDir(), "table")
		if err := os.WriteFile(path, []byte("# comment\nb.example "+c.value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		edits := []string{"routers:", c.more + "lookups: [{name: t, file: " + path + "}, {name: u, pairs: a=OK}]\nrouters:"}
		if c.router != "" {
			edits = append(edits, "name: out, hosts: [out.example]", c.router+`, hosts: ["${lookups.t.find(rcpt)}"]`)
		}
		f, _ := relayPolicy(t, c.rules, edits...)
		got := strings.Join(strict.Lines(newTableReview(f, nil).tableFindings(true)), "\n")
		if strings.HasPrefix(got, path+":2") != (c.want != "") || !strings.Contains(got, c.want) || strings.Contains(got, "secret") {
			t.Errorf("%s%s with %q: tableFindings() = %q, want %q", c.rules, c.router, c.value, got, c.want)
		}
	}
}

func TestURLFromAnExpressionIsReported(t *testing.T) {
	f, _ := relayPolicy(t, acceptTrusted, "[out.example]", `['${"smtp://" + hostname}']`)
	if got := strict.Lines(newTableReview(f, nil).tableFindings(true)); len(got) != 1 || !strings.Contains(got[0], "is a URL") {
		t.Errorf("tableFindings() = %q, want one warning about the URL", got)
	}
}
