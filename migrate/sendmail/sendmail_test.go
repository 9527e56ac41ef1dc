package sendmail

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/migrate"
)

// convertFiles writes files, in which "@/" stands for their directory, and converts sendmail.mc without m4.
func convertFiles(t *testing.T, files map[string]string) (*migrate.Result, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "@/", dir+"/")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Convert(Source{Path: filepath.Join(dir, "sendmail.mc"), Hostname: "relay.corp.example"})
}

// A setting or table line that no converter understands in full is reported as a decision, with its location.
func TestUnsupportedSettingsAreDecisions(t *testing.T) {
	for _, c := range []struct{ setting, table string }{
		{"FEATURE(`ldap_routing')", ""},
		{"HACK(`cssubdomain')", ""},
		{"DOMAIN(`corp')", ""},
		{"define(`confLOCAL_MAILER', `cyrusv2')", ""},
		{"define(`confFALLBACK_MX', `mx.example')", ""},
		{"define(`confDOMAIN_NAME', `$k')", ""},
		{"define(`SMART_HOST', `uucp-new:gate')", ""},
		{"define(`SMART_HOST', `[smtp.example]:587')", ""},
		{"define(`ESMTP_MAILER_ARGS', `TCP $h 587')", ""},
		{"define(`confME_TOO', `False')", ""},
		{"define(`confTRY_NULL_MX_LIST', `True')", ""},
		{"define(`confDELIVERY_MODE', `queue')", ""},
		{"define(`confFORWARD_PATH', `/var/forward/$u:$z/.forward')", ""},
		{"define(`LOCAL_MAILER_MAX', `100000')", ""},
		{"define(`confMAX_RCPTS_PER_MESSAGE', `5')", ""},
		{"define(`confREJECT_NUL', `true')", ""},
		{"FEATURE(`ratecontrol', `nodelay')", ""},
		{"include(`@/missing.m4')", ""},
		{"DAEMON_OPTIONS(`Port=smtp, M=f')", ""},
		{"FEATURE(`access_db', `LDAP')", ""},
		{"FEATURE(`access_db', `hash @/access', `relaytofulladdress')", ""},
		{"R$+ <@ old.example.>\t$#error $: gone", ""},
		{"FEATURE(`access_db', `hash @/table')", "TLS_Srv:bank.example VERIFY"},
		{"FEATURE(`access_db', `hash @/table')", "Connect:10.1 RELAY # office"},
		{"FEATURE(`access_db', `hash @/table')", "Connect:IPv6:2001:db8 REJECT"},
		{"FEATURE(`mailertable', `hash @/table')", "a.example local:ann"},
		{"FEATURE(`virtusertable', `hash @/table')", "ann+*@corp.example ann%3"},
		{"define(`ALIAS_FILE', `@/table')", `help: "|/bin/ticket"`},
	} {
		r, err := convertFiles(t, map[string]string{"sendmail.mc": "MAILER(smtp)\n" + c.setting + "\n", "table": "# A table.\n" + c.table + "\n", "access": ""})
		if err != nil {
			t.Fatal(err)
		}
		file := map[bool]string{true: "sendmail.mc", false: "table"}[c.table == ""]
		want := []migrate.Outcome{migrate.Rerouted, migrate.MorePermissive, migrate.Stricter}
		if strings.Contains(c.table, "TLS_Srv:") {
			want = []migrate.Outcome{migrate.Changed}
		}
		if !slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool {
			return filepath.Base(l.File) == file && l.Line == 2 && slices.Contains(want, l.Outcome)
		}) {
			t.Errorf("%s %s: the report has no decision for %s:2: %v", c.setting, c.table, file, r.Report)
		}
	}
}

// Frequent settings are converted, and those that cannot affect mail need no decision.
func TestFrequentSettingsNeedNoDecision(t *testing.T) {
	for text, want := range map[string]string{
		"define(`confTRY_NULL_MX_LIST', `True')define(`SMART_HOST', `a.example')":                          "",
		"define(`confTRY_NULL_MX_LIST', `True')FEATURE(no_default_msa)DAEMON_OPTIONS(`Addr=127.0.0.1')":    "",
		"define(`confFALLBACK_MX', `a.example')undefine(`confFALLBACK_MX')undefine(`confAUTH_MECHANISMS')": "",
		"define(`confDELIVERY_MODE', `background')define(`confTLS_SRV_OPTIONS', `V')":                      "",
		"define(`confPRIVACY_FLAGS', `nobodyreturn')define(`confPRIVACY_FLAGS', `goaway')":                 "return: full",
		"define(`confMAX_HEADERS_LENGTH', `32768')":                                                        ".size() > 32768",
		"define(`confNO_RCPT_ACTION', `add-to-undisclosed')":                                               "To: undisclosed-recipients:;",
		"LOCAL_DOMAIN(`corp.example')":                                                                     "unqualified_for: [corp.example, localhost, relay.corp.example]",
		"RELAY_DOMAIN(`corp.example')":                                                                     "name: relay",
		"define(`confTO_QUEUEWARN', `0')":                                                                  "warn_after: []",
		"define(`confTO_QUEUERETURN', `2w')":                                                               "F 14d 30m",
		"define(`confDOUBLE_BOUNCE_ADDRESS', `')":                                                          "double_bounce: discard",
		"undefine(`confDOUBLE_BOUNCE_ADDRESS')":                                                            "return: full}",
		"define(`confHELO_NAME', `out.$m')":                                                                `helo: '"out.corp.example"'`,
		"define(`confCLIENT_CERT', `/c')define(`confCLIENT_KEY', `/k')":                                    "{cert: /c, key: /k}",
		"FEATURE(`accept_unqualified_senders')":                                                            "submission: {}",
		"MASQUERADE_AS(`a.example')FEATURE(`local_no_masquerade')":                                         "transports: [smtp]",
	} {
		r, err := convertFiles(t, map[string]string{"sendmail.mc": "MAILER(smtp)define(`ALIAS_FILE', `@/aliases')\n" + text, "aliases": "postmaster: root\n"})
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Format("", ""); !strings.Contains(got, want) {
			t.Errorf("%s gives\n%s\nwant %s", text, got, want)
		}
		for _, l := range r.Report {
			if l.Outcome.IsDecision() {
				t.Errorf("%s needs a decision: %v", text, l)
			}
		}
	}
}

// A port that requires a login accepts no mail after the import, which matters if other machines can reach it.
func TestRequiredLoginIsDecisionOnPublicPort(t *testing.T) {
	for address, want := range map[string]bool{"127.0.0.1": false, "192.0.2.1": true} {
		r, err := convertFiles(t, map[string]string{"sendmail.mc": "DAEMON_OPTIONS(`Port=2587, M=a, Addr=" + address + "')"})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool {
			return strings.HasPrefix(l.Option, "AUTH on") && l.Outcome.IsDecision()
		}); got != want {
			t.Errorf("on %s, the login is a decision: %t, want %t", address, got, want)
		}
	}
}

// The submission program's own files need a decision if they change mail or send it to another host.
func TestSubmissionProgramIsReported(t *testing.T) {
	for _, c := range []struct {
		file, text string
		want       bool
	}{
		{"submit.mc", "FEATURE(`msp')", false},
		{"submit.mc", "FEATURE(`msp', `[127.0.0.1]', `25')", false},
		{"submit.mc", "FEATURE(`msp', `[hub.example]', `25')", true},
		{"submit.mc", "MASQUERADE_AS(`a.example')FEATURE(`msp')", true},
		{"submit.cf", "D{MTAHost}[127.0.0.1]\n", false},
		{"submit.cf", "D{MTAHost}[hub.example]\n", true},
	} {
		r, err := convertFiles(t, map[string]string{"sendmail.mc": "MAILER(smtp)", c.file: c.text})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool {
			return filepath.Base(l.File) == c.file && l.Outcome.IsDecision()
		}); got != c.want {
			t.Errorf("%s needs a decision: %t, want %t", c.text, got, c.want)
		}
	}
}

func TestBuiltInParserFollowsM4(t *testing.T) {
	for text, want := range map[string]string{
		"divert(-1)\ndefine(`SMART_HOST', `[a.example]')":                                                  "a.example",
		"include(`/x/cf.m4')\n# define(`SMART_HOST', `[a.example]')":                                       "a.example",
		"# define(`SMART_HOST', `[a.example]')\ninclude(`/x/cf.m4')":                                       "",
		"dnl define(`SMART_HOST', `[a.example]')":                                                          "",
		"define(`SMART_HOST', `[a.example]')undefine(`SMART_HOST')":                                        "",
		"ifdef(`X', `define(`SMART_HOST', `[a.example]')', `define(`SMART_HOST', `[b.example]')')":         "b.example",
		"define(`X', 2)ifelse(X, 1, `', X, 2, `define(`SMART_HOST',dnl\n`[b.example]')', `')":              "b.example",
		"define(`VIA', `define(`SMART_HOST', `[$1.DOM]')')VIA(a)define(`DOM', `example')":                  "a.example",
		"define(`SMART_HOST', `[a.example]')define(`SMART_HOST', defn(`SMART_HOST')`:[b.example]')dnl end": "a.example b.example",
	} {
		r, err := convertFiles(t, map[string]string{"sendmail.mc": text})
		if err != nil {
			t.Fatal(err)
		}
		if hosts, _ := r.Routers[len(r.Routers)-1].Get("hosts").([]string); strings.Join(hosts, " ") != want {
			t.Errorf("%s: the smart host is %q, want %q", text, hosts, want)
		}
	}
	for _, text := range []string{"define(`A', `A A')A", "include(`sendmail.mc')", "FEATURE(`a", "FEATURE(a", strings.Repeat("A1(", 1000)} {
		if _, err := convertFiles(t, map[string]string{"sendmail.mc": text}); err == nil || !strings.Contains(err.Error(), "sendmail.mc:1: ") {
			t.Errorf("%.30s: Convert() = %v, want an error with the location", text, err)
		}
	}
}

func TestReportOmitsCredentials(t *testing.T) {
	r, err := convertFiles(t, map[string]string{"sendmail.mc": "FEATURE(`authinfo', `hash @/logins')", "logins": `AuthInfo:a.example "U:ann" "P=c2VjcmV0"`})
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(r.Report, func(l migrate.ReportEntry) bool { return strings.HasPrefix(l.Option, "AuthInfo:a.example") })
	if i < 0 || strings.Contains(r.Report[i].Option+r.Report[i].Reason, "c2VjcmV0") {
		t.Errorf("want the entry reported without its password: %v", r.Report)
	}
}

func TestListenerToleranceIsReported(t *testing.T) {
	r, err := convertFiles(t, map[string]string{"sendmail.mc": "MAILER(smtp)"})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool {
		return l.Outcome != migrate.Converted && strings.Contains(l.Reason, "omit HELO")
	}) {
		t.Errorf("no difference mentions that clients may omit HELO: %v", r.Report)
	}
}

// The sendmail command learns of an unknown local user at once, as with Sendmail.
func TestProgramsCannotSendToUnknownUsers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sendmail.mc")
	if err := os.WriteFile(path, []byte("MAILER(smtp)\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Convert(Source{Path: path, Hostname: "relay.corp.example", SendmailSocket: "/run/sendmail"})
	if err != nil {
		t.Fatal(err)
	}
	if cond, _ := r.Rcpt[0].Get("if").(string); !strings.Contains(cond, "!rcpt.known") || r.Rcpt[0].Get("reply") != "550 5.1.1 User unknown" {
		t.Errorf("the first rule is %v, want it to reject unknown users", r.Rcpt[0])
	}
}

// Sendmail rejects mail from an address that its tables give to the error mailer, before it checks anything else.
func TestErrorEntriesApplyToSenders(t *testing.T) {
	r, err := convertFiles(t, map[string]string{
		"sendmail.mc":   "MAILER(smtp)FEATURE(`mailertable', `hash @/mailertable')FEATURE(`virtusertable', `hash @/virtusertable')\n",
		"mailertable":   "sold.example error:5.7.1:550 No\nslow.example error:4.3.0:451 Later\n",
		"virtusertable": "@shop.example error:nouser 550 No such user\n",
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range [][2]string{{"mailertable", "defer"}, {"mailertable", "reject"}, {"virtusertable", "reject"}} {
		if name, _ := r.Rcpt[i].Get("name").(string); !strings.HasPrefix(name, "sender in "+want[0]) || r.Rcpt[i].Get("do") != want[1] {
			t.Errorf("rule %d is %v, want it to %s the senders in %s", i, r.Rcpt[i], want[1], want[0])
		}
	}
}
