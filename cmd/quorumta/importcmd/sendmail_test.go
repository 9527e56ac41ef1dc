package importcmd

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/migrate/sendmail"
)

// sendmailPrograms is the directory of the programs in Debian's sendmail-bin.
const sendmailPrograms = "/usr/libexec/sendmail/"

// Generated Sendmail configurations behave the same after the import, and the built-in parser reads them as m4
// does.
func TestImportAgreesWithSendmail(t *testing.T) {
	testenv.RequireProgram(t, "sendmail-bin", sendmailPrograms+"sendmail")
	testenv.RequireProgram(t, "m4", "m4")
	isolated(t, func() { runDifferential(t, "sendmail", "sendmail.mc", generateSendmail) })
}

// generateSendmail composes a sendmail.mc and its tables. None of its constructs may cause a difference.
func generateSendmail(r *rand.Rand) generated {
	c := chooser{r}
	mc := c.one("divert(-1)dnl\n", "divert(-1)\n# A comment.\ndivert(0)dnl\n", "") + "include(`/usr/share/sendmail/cf/m4/cf.m4')dnl\n" +
		"define(`MAIL_SETTINGS_DIR', `@/')dnl\nOSTYPE(`linux')dnl\ndefine(`ISP', `smtp.isp.example')dnl\n" +
		c.lines(1, "define(`SMART_HOST', `[ISP]')dnl", "define(`SMART_HOST', `isp.example')dnl", "include(`@/provider.m4')dnl",
			"define(`SMART_HOST', `esmtp:[ISP]:[backup.isp.example]')dnl", "dnl define(`SMART_HOST', `old.example')") +
		c.lines(4, "FEATURE(`mailertable')dnl", "FEATURE(`virtusertable', `hash -o @/virtusertable.db')dnl",
			"FEATURE(use_cw_file)dnl", "LOCAL_DOMAIN(`corp.example')dnl",
			"VIRTUSER_DOMAIN(`shop.example')dnl", "RELAY_DOMAIN(`branch.example 172.16')dnl", "FEATURE(`relay_entire_domain')dnl") +
		c.lines(2, "FEATURE(`accept_unresolvable_domains')dnl", "FEATURE(`dnsbl', `bl.example')dnl",
			"ifdef(`ISP', `define(`RELAY_MAILER_ARGS', `TCP $h 587')')dnl",
			c.one("define(`MAIL_HUB', `hub.corp.example')dnl", "define(`LUSER_RELAY', `smtp:hub.corp.example')dnl"), "LOCAL_USER(`root')dnl",
			"FEATURE(`no_default_msa')DAEMON_OPTIONS(`Port=smtp, Name=MTA')DAEMON_OPTIONS(`Port=587, Name=MSA, M=Ea')dnl")
	if c.IntN(4) > 0 {
		mc += "FEATURE(`access_db')dnl\n" +
			c.lines(2, "FEATURE(`blocklist_recipients')dnl", "FEATURE(`delay_checks'"+c.one("", ", `friend', `n'", ", `hater', `n'")+")dnl")
	}
	if c.IntN(2) > 0 {
		mc += c.lines(1, "MASQUERADE_AS(`public.example')dnl", "MASQUERADE_AS(`corp.example')dnl") +
			c.lines(2, "FEATURE(`masquerade_envelope')dnl", "FEATURE(`allmasquerade')dnl") +
			c.lines(3, "EXPOSED_USER(`root')dnl", "MASQUERADE_DOMAIN(`old.example')dnl",
				"FEATURE(`masquerade_entire_domain')dnl", "FEATURE(`limited_masquerade')dnl",
				"FEATURE(`genericstable')GENERICS_DOMAIN(`relay.corp.example')dnl", "MASQUERADE_EXCEPTION(`sub.old.example')dnl")
	}
	mc += "MAILER(`smtp')dnl\n" + c.lines(1, "LOCAL_CONFIG\nCwraw.example")
	return generated{prepare: prepareSendmail, files: map[string]string{
		"sendmail.mc":      mc,
		"provider.m4":      "define(`SMART_HOST', `relay:[192.0.2.25]')dnl\n",
		"local-host-names": c.lines(1, "# none", "shop.example", "corp.example"),
		"relay-domains":    c.lines(1, "partner.example", "192.168.7"),
		"access": c.lines(5, "Connect:10.1 RELAY", "Connect:10.1.2 "+c.one("REJECT", "OK"),
			"Connect:friend.example RELAY", "Connect:203.0.113.66 OK", "192.168.9 RELAY",
			"spam.example "+c.one("REJECT", "DISCARD", `"550 Go away"`),
			"From:spam.example ERROR:5.7.1:550 No", "From:ann@spam.example OK", "From:nx.example OK", "From:root@ ERROR:\"450 Later\"",
			"From:friend.example RELAY", "To:branch.example RELAY", "To:ann@ REJECT", "To:ben@branch.example "+c.one("REJECT", "RELAY"),
			"Spam:ann@ "+c.one("FRIEND", "HATER")) +
			"# 203.0.113.66\n",
		"aliases": c.lines(3, "ann: ann@home.example", "staff: root, ben@branch.example",
			"ann+detail: desk@home.example", "gone: /dev/null", "root: admin@home.example"),
		"virtusertable": c.lines(3, "info@shop.example "+c.one("root", "ann@home.example", "staff"),
			"@shop.example "+c.one("%1@home.example", "root", "error:nouser 550 No such user"), "ben@relay.corp.example ann"),
		"mailertable": c.lines(2, "branch.example smtp:[10.0.0.5]", ".branch.example esmtp:hub.example",
			"spam.example error:5.7.1:550 No", ". smtp:[gate.corp.example]"),
		"genericstable": c.lines(2, "ann ann.lee@public.example", "root@relay.corp.example admin@public.example", "@relay.corp.example %1@hosts.example"),
	}}
}

// prepareSendmail compiles the tables, and checks that both parsers yield the same configuration.
func prepareSendmail(t *testing.T, dir string) {
	t.Helper()
	script := `set -e; m4 -D_NO_MAKEINFO_ sendmail.mc >sendmail.cf; echo "O QueueDirectory=$PWD" >>sendmail.cf
for table in access virtusertable mailertable genericstable; do "$1"makemap -C sendmail.cf hash $table <$table; done
"$1"sendmail -C sendmail.cf -bi`
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", script, "sh", sendmailPrograms)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("cannot compile the tables: %v\n%s", err, out)
	}
	var texts []string
	for _, m4 := range []string{sendmail.FindM4(), ""} {
		host, _ := os.Hostname()
		r, err := sendmail.Convert(sendmail.Source{Path: filepath.Join(dir, "sendmail.mc"), Hostname: host, M4: m4})
		if err != nil || m4 != "" && r.Parser != m4 {
			t.Fatalf("Convert(M4: %q) = %v, %v", m4, r, err)
		}
		texts = append(texts, r.Format("", ""))
	}
	if texts[0] != texts[1] {
		t.Errorf("the parsers disagree:\n%s", strings.Join(texts, "\n"))
	}
}
