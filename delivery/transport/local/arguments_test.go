package local

import (
	"regexp"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

func TestUntrustedInputCannotBecomeAnOption(t *testing.T) {
	for _, c := range []struct {
		rcpt, from string
		arguments  string
		allow      bool
		want       string
	}{
		{"-oQ/x", "me", "${rcpt.address}", false, "5.1.3"},
		{"-oQ/x", "me", "${rcpt.local}", false, "5.1.3"},
		{"a", "-oQ/x", "-f|${sender.address}", false, "5.1.7"},
		{"a+-v", "me", `${rcpt.local.split("+")[1]}`, false, "5.1.3"},
		{"-v", "me", `${rcpt.local.replace("-", "--")}`, false, "5.1.3"},
		{"-v", "me", `${""}${rcpt.local}`, false, "5.1.3"},
		{"-v", "me", "${rcpt.local}", true, "-v"},
		{"-v", "me", "--|${rcpt.local}", false, "--|-v"},
		{"-v", "me", "--for=${rcpt.local}", false, "--for=-v"},
		{"a", "me", `${rcpt.local == "a" ? "--large" : "--small"}`, false, "--large"},
		{"a", "me", `${"-f" + sender.address}`, false, "-fme@us.example"},
	} {
		m := pipeMessage("x\r\n")
		m.From.Local, m.Recipients[0].Address.Local = c.from, c.rcpt
		m.Source = pipeSource{"x\r\n", policy.Input{Sender: m.From, Rcpt: m.Recipients[0].Address}}
		o := PipeOptions{Command: "/bin/sh", Spool: t.TempDir(), AllowLeadingDash: c.allow}
		for _, a := range []string{"-c", `IFS='|'; echo "$*"; exit 1`, "command"} {
			o.Arguments = append(o.Arguments, template(t, a))
		}
		for a := range strings.SplitSeq(c.arguments, "|") {
			o.Arguments = append(o.Arguments, template(t, a))
		}
		res, err := pipeSend(t, t.Context(), o, m)
		got := res.FinalOf(0)
		if strings.HasPrefix(c.want, "5.") {
			if err != nil || got.Code != 553 || got.Enhanced != c.want || res.DotSent {
				t.Errorf("from %s to %s: Send() = %v, %v, want 553 %s", c.from, c.rcpt, got, err, c.want)
			}
		} else if _, output, _ := strings.Cut(got.Text, ":\n"); err != nil || output != c.want {
			t.Errorf("from %s to %s: Send() = %v, %v, want arguments %s", c.from, c.rcpt, got, err, c.want)
		}
	}
}

func TestAddressInAliasCommandCannotBecomeAnOption(t *testing.T) {
	for data, want := range map[string]int{
		"/bin/true -v -oQ/x@old.example": 553, "/bin/true -v -- -oQ/x@old.example": 250, "/bin/true -v anna": 250,
	} {
		m := pipeMessage("x\r\n")
		m.Source = pipeSource{"x\r\n", policy.Input{Rcpt: mail.Address{Local: "-oQ/x", Domain: "old.example"}, Data: data}}
		if res, err := pipeSend(t, t.Context(), PipeOptions{Spool: t.TempDir()}, m); err != nil || res.FinalOf(0).Code != want {
			t.Errorf("alias %s: Send() = %v, %v, want code %d", data, res.FinalOf(0), err, want)
		}
	}
}

func TestFromLineNamesSender(t *testing.T) {
	for from, want := range map[mail.Address]string{{Local: "me", Domain: "us.example"}: "me@us.example", {}: "MAILER-DAEMON"} {
		o := shell(t, "head -n 2; exit 1")
		o.FromLine = true
		m := pipeMessage("Subject: x\r\n\r\nx\r\n")
		m.From = from
		res, err := pipeSend(t, t.Context(), o, m)
		line := regexp.MustCompile(`:\nFrom ` + want +
			` (Mon|Tue|Wed|Thu|Fri|Sat|Sun) [A-Z][a-z][a-z] [ 1-3][0-9] \d\d:\d\d:\d\d \d{4}\nReturn-Path: <` + from.String() + `>$`)
		if err != nil || !line.MatchString(res.FinalOf(0).Text) {
			t.Errorf("command input = %q, %v, want a From line for %s", res.FinalOf(0).Text, err, want)
		}
	}
}
