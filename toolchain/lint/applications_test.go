package lint

import (
	"strings"
	"testing"
)

func TestApplicationsThatARuleShutsOut(t *testing.T) {
	const (
		logins  = "lookups: [{name: p, pairs: a=b}]\nlogins: [{name: people, password: lookups.p.get(login)}]\n"
		outside = "clients: [172.16.4.0/24]"
		rest    = "{name: rest, do: reject}"
		trusted = "{name: trusted, if: client.ip in nets.trusted, do: accept}, "
	)
	rejectIf := func(condition string) string { return "{name: r, if: '" + condition + "', do: reject}" }
	rcpt := func(rules string) string { return "policy: {rcpt: [" + rules + "]}\n" }
	for _, c := range []struct{ entry, sections, want string }{
		{outside, "", ""},
		{outside, rcpt(trusted + rest), "defect applications[0]: application billing is shut out, because rule rest"},
		{outside + ", users: [erp]", rcpt(trusted + rest), "defect"},
		{"clients: [printers]", rcpt(trusted + rest), ""},
		{"clients: [printers, 172.16.0.1]", rcpt(trusted + rest), "warning applications[0]: application billing is shut out, because rule rest in policy.rcpt rejects all its mail from 172.16.0.1;"},
		{outside, rcpt(rejectIf("!(client.ip in nets.trusted)")), "defect"},
		{outside, rcpt(rejectIf("!(client.ip in nets.trusted) && !(message.application in applications)")), ""},
		{outside, rcpt(rejectIf(`cidr("172.16.0.0/16").containsIP(client.ip)`)), "defect"},
		{outside, rcpt(rejectIf(`cidr("172.16.4.0/25").containsIP(client.ip)`)), ""},
		{outside, rcpt(rejectIf(`message.application == "billing"`)), "defect"},
		{outside, rcpt(rejectIf(`message.application.startsWith("bill")`)), "defect"},
		{outside, rcpt(rejectIf(`message.application == "billing" && rcpt.domain != "corp.example"`)), ""},
		{outside, rcpt("{name: r, do: reject, dry_run: true}"), ""},
		{outside, rcpt(`{name: own, if: message.application in applications, do: accept}, ` + rest), ""},
		{outside, rcpt(`{name: in, if: rcpt.domain == "corp.example", do: accept}, ` + rest), "warning"},
		{outside, rcpt(rejectIf(`!(client.ip in nets.trusted) && rcpt.domain != "corp.example"`)), "warning"},
		{outside, logins + rcpt(trusted+rejectIf(`lookups.p.find(rcpt.domain) == ""`)), "warning"},
		{outside, rcpt(rejectIf(`rcpt.domain != "corp.example"`)), ""}, // nobody may relay
		{outside, rcpt(trusted + rejectIf(`!dns.takes_mail(rcpt.domain)`)), ""},
		{outside, logins + rcpt(`{name: t, verdict: lookups.p.get(sender)}, `+rest), ""},
		{outside, rcpt(rejectIf(`client.login == ""`)), "defect"},
		{outside, logins + rcpt(rejectIf(`client.login == ""`)), ""},
		{outside + ", senders: [a@x.example, x.example]", rcpt(rejectIf(`sender.domain == "x.example"`)), "defect"},
		{outside + ", senders: [a@x.example, y.example]", rcpt(rejectIf(`sender.domain == "x.example"`)), ""},
		{outside, "policy: {connect: [" + rejectIf("!(client.ip in nets.trusted)") + "]}", "defect"},
		{outside, "policy: {connect: [{name: all, do: accept}], content: [" + rejectIf(`message.application == "billing"`) + "]}", "defect"},
		{"users: [erp]", logins + rcpt(rest), "defect"},
		{"users: [erp]", rcpt(rest), ""}, // the sendmail command runs no recipient rules
		{"users: [erp]", logins + rcpt(`{name: a, if: client.login != "", do: accept}, `+rest), ""},
		{"users: [erp]", logins + rcpt(rejectIf(`client.login != "ann"`)), "defect"},
		{"users: [erp]", logins + rcpt(rejectIf(`client.login != "erp@corp.example"`)), ""},
		{"users: [erp]", logins + rcpt(rejectIf("!(client.ip in nets.trusted)")), ""},
		// The mail of the entry reaches a rule below the last accepting one.
		{outside, rcpt(trusted + rejectIf(`sender.domain == "x.example"`)), ""},
	} {
		f := loadConditioncheck(t, "applications: [{name: billing, "+c.entry+"}]\n"+c.sections)
		if got := messages(f, ConditionOptions{}); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s with %s: got %q, want %q", c.entry, c.sections, got, c.want)
		}
	}
}

func TestConditionOnAnUnknownApplication(t *testing.T) {
	for _, c := range []struct {
		name, assigned string
		hasPeers       bool
		want           string
	}{
		{name: "billing"},
		{name: "login:erp"},
		{name: "client:10.0.0.2"},
		{name: "client:10.0.0.1", want: "defect"},
		{name: "shop", assigned: "shop"},
		{name: "biling", assigned: "${client.helo}"},
		{name: "shop", hasPeers: true},
		{name: "shop", want: "warning"},
		{name: "biling", want: "defect"},
		{name: "biling", hasPeers: true, want: `write message.application == "billing"`},
	} {
		f := loadConditioncheck(t, `applications: [{name: billing, clients: [10.0.0.1]}]
policy:
  rcpt: [{name: naming, if: client.tls, application: "`+c.assigned+`", set: {a: b}}]
  content: [{name: r, if: message.application == "`+c.name+`", do: hold}]`)
		if got := messages(f, ConditionOptions{HasPeers: c.hasPeers}); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestExpectedMailOfAnUnknownApplication(t *testing.T) {
	for name, want := range map[string]string{"billing": "", "login:ann": "", "login:ERP": "write billing", "biling": "write billing"} {
		f := loadConditioncheck(t, "applications: [{name: billing, users: [erp]}]\nexpect_mail: [{application: '"+name+"', every: 1h}]")
		if got := messages(f, ConditionOptions{}); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestWidenedApplicationIsMentioned(t *testing.T) {
	previous := loadConditioncheck(t, "applications: [{name: billing, clients: [10.20.1.5]}]")
	for clients, want := range map[string]int{"10.0.0.0/8": 1, "trusted": 1, "10.20.1.5, 10.20.1.6": 0, "10.30.0.0/16": 0} {
		next := loadConditioncheck(t, "applications: [{name: billing, clients: ["+clients+"]}]")
		got := FindWidenedApplications(previous, next)
		if len(got) != want || (want > 0 && (got[0].IsDefect || !strings.Contains(got[0].Message, "to 10.0.0.0/8"))) {
			t.Errorf("%s: got %v, want %d warnings", clients, got, want)
		}
		if again := FindWidenedApplications(next, next); len(again) > 0 {
			t.Errorf("%s: without a change, got %v", clients, again)
		}
	}
}
