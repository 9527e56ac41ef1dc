package postfix

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/migrate"
)

// convertText converts the text of main.cf and master.cf. postconf may be empty.
func convertText(t *testing.T, postconf, main, master string) *migrate.Result {
	t.Helper()
	dir := t.TempDir()
	s := Source{Main: filepath.Join(dir, "main.cf"), Master: filepath.Join(dir, "master.cf"), Hostname: "mx.corp.example", Postconf: postconf}
	for path, text := range map[string]string{
		s.Main: "compatibility_level = 3.6\nalias_maps =\n" + main + "\n", s.Master: "smtp inet n - n - - smtpd\n" + master + "\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Convert(s)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestKeywordsIgnoreCase(t *testing.T) {
	for _, line := range []string{
		"smtp_tls_security_level = Encrypt", "always_add_missing_headers = Yes",
		"smtpd_client_restrictions = Permit_Mynetworks, REJECT", "inet_protocols = IPv4",
	} {
		got, want := convertText(t, "", line, "").Format("", ""), convertText(t, "", strings.ToLower(line), "").Format("", "")
		if got != want || got == convertText(t, "", "", "").Format("", "") {
			t.Errorf("%s yields\n%s\nwant the effect of its lowercase form:\n%s", line, got, want)
		}
	}
}

// A value, override, service or default that is not converted is never reported as converted.
func TestWhatIsNotUnderstoodIsReported(t *testing.T) {
	for _, c := range []struct{ main, master, want string }{
		{main: "smtp_tls_security_level = encrpyt", want: "stricter: smtp_tls_security_level = encrpyt"},
		{main: "smtpd_sasl_auth_enable = true", want: "stricter: smtpd_sasl_auth_enable = true"},
		{main: "message_size_limit = 10M", want: "stricter: message_size_limit = 10M"},
		{main: "smtpd_delay_reject = no", want: "left out: smtpd_delay_reject = no"},
		{main: "smtp_connect_timeout = 5s", want: "see transports[].smtp.timeouts"},
		{main: "mailbox_command_maps = hash:/x\nproxy_read_maps = $mailbox_command_maps", want: "goes elsewhere: mailbox_command_maps"},
		{main: "smtpd_sender_restrictions = check_sender_access inline:{a.example=RJECT}", want: "rject cannot be converted"},
		{main: "transport_maps = inline:{a.example=nosuch:}", want: "the transport nosuch is not available"},
		{main: "smtp_tls_policy_maps = inline:{a.example=encrpyt}", want: "not a TLS security level"},
		{main: "smtpd_sasl_auth_enable = yes", want: "sasldb"},
		{master: " -o smtpd_upstream_proxy_protocol=haproxy", want: "listeners[].proxy"},
		{
			master: "pickup unix n - n 60 1 pickup\n -o receive_override_options=no_milters\n -o myorigin=a.example",
			want:   "goes elsewhere: myorigin = a.example",
		},
		{main: "mydestination = a.example", want: "aliases for unknown users"},
		{main: "virtual_mailbox_domains = a.example\nvirtual_uid_maps = static:54321", want: "create the account"},
		{main: "transport_maps = inline:{a.example=smtp:[%HOST%]:26}", want: "is not a valid next hop"},
		{master: "628 inet n - n - - qmqpd", want: "stricter: 628 qmqpd"},
		{main: "myhostname = a.example # ours", want: "the text after #"},
		{main: "mynetworks = 10.1.2.3/8", want: "not a valid network"},
		{main: "inet_interfaces = 127.0.0.1, 192.168.0.0/24", want: "192.168.0.0/24 is not a host name or IP address"},
		{master: "nosuchport inet n - n - - smtpd", want: "stricter: nosuchport smtpd"},
		{main: "header_checks = regexp:{ {/^Subject: x/ IGNORE} }", want: "nested_header_checks"},
		{main: "always_bcc = vault", want: "once, not twice"},
		{main: "smtpd_sender_restrictions = check_sender_access inline:{a.example=REJECT}", want: "not 554"},
		{
			main: "smtpd_sender_restrictions = reject_non_fqdn_sender",
			want: "stricter: local_header_rewrite_clients = permit_inet_interfaces (default): RCPT TO:<root>",
		},
		{
			main: "smtpd_recipient_restrictions = reject_non_fqdn_recipient",
			want: "stricter: local_header_rewrite_clients = permit_inet_interfaces (default): MAIL FROM:<root>",
		},
		{main: "strict_rfc821_envelopes = yes", want: "RFC 5321, except from"},
		{want: "before MAIL, except from"},
		{want: "bare LF"},
		{want: "user@[ADDRESS]"},
		{want: "resolve_dequoted_address"},
	} {
		report := convertText(t, "", c.main, c.master).Report.Sorted()
		if !slices.ContainsFunc(report, func(l migrate.ReportEntry) bool {
			return l.Outcome != migrate.Converted && strings.Contains(l.String(), c.want)
		}) {
			t.Errorf("%s%s: no difference mentions %q in %v", c.main, c.master, c.want, report)
		}
	}
}

// postconf supplies defaults that the built-in parser lacks, and the report names the parser.
func TestPostconfIsPreferred(t *testing.T) {
	testenv.SkipIfShort(t, "it runs postconf")
	const main = "relayhost = [$mail_version.example]"
	r := convertText(t, testenv.RequireProgram(t, "postfix", "postconf"), main, "")
	version, _, _ := strings.Cut(strings.TrimPrefix(r.Parser, "postconf of Postfix "), ",")
	if text := r.Format("", ""); !strings.Contains(text, "["+version+".example]") {
		t.Errorf("the parser is %q, and the next hop lacks its version:\n%s", r.Parser, text)
	}
	if r := convertText(t, "/bin/false", main, ""); !strings.HasPrefix(r.Parser, migrate.BuiltInParser+", because postconf failed") {
		t.Errorf("Parser = %q, want the built-in parser and the reason", r.Parser)
	}
}

// The report does not list a difference for a default of postconf that has been converted.
func TestConvertedDefaultsAreNotReported(t *testing.T) {
	testenv.SkipIfShort(t, "it runs postconf")
	const main = "mynetworks = 127.0.0.0/8\nsmtpd_banner = $myhostname ESMTP $mail_name\nheader_checks = regexp:{ {/^Subject: x/ IGNORE} }"
	for _, l := range convertText(t, testenv.RequireProgram(t, "postfix", "postconf"), main, "").Report.Sorted() {
		if l.Outcome != migrate.Converted && (l.Outcome != migrate.Partial || strings.HasPrefix(l.Option, "message_drop_headers")) {
			t.Errorf("the report has %v", l)
		}
	}
}

// A setting that takes effect through another listener's rules or another parameter's default counts as converted.
func TestIndirectlyConvertedSettingsAreTaken(t *testing.T) {
	const options = " inet n - n - - smtpd\n -o smtpd_client_restrictions=permit_mynetworks,reject\n -o smtpd_recipient_restrictions=\n"
	r := convertText(t, "", "virtual_maps = inline:{a@a.example=b@b.example}\nsmtpd_recipient_restrictions = reject_unauth_destination",
		"submission"+options+"smtps"+options)
	for _, l := range r.Report {
		if l.Outcome != migrate.Converted && (strings.Contains(l.Option, "_restrictions") || strings.HasPrefix(l.Option, "virtual_maps")) {
			t.Errorf("%v; want it to be taken", l)
		}
	}
}

// A setting that changes mail and is not converted keeps the verdict from being "ready". Others do not.
func TestVerdictCountsWhatChangesMail(t *testing.T) {
	for setting, ready := range map[string]bool{
		"": true, "smtp_connect_timeout = 5s": true, "smtpd_banner = $myhostname hello": true, "smtp_generic_maps = inline:{@a.example=@b.example}": true,
		"header_checks = regexp:{ {/^Subject:(.*)/ REPLACE Subject: x$1} }":               true,
		"header_checks = pcre:{ {/^Subject:(?!x)/ REPLACE Subject: x} }":                  false,
		"header_checks = regexp:{ {/^Received:.*Postfix/ IGNORE} }":                       false,
		"mime_header_checks = regexp:{ {/^Content-Description:/ IGNORE} }":                false,
		"smtpd_milters = inet:8891\nmasquerade_domains = corp.example":                    false,
		"alias_maps = regexp:{ {/./ ops@a.example} }":                                     false,
		"smtp_tls_mandatory_protocols = >=TLSv1.3":                                        false,
		"undisclosed_recipients_header = To: nobody:;":                                    false,
		"virtual_mailbox_domains = a.example\nvirtual_transport = lmtp:unix:private/lmtp": false,
	} {
		report := convertText(t, "", "mynetworks = 127.0.0.0/8\n"+setting, "").FullReport(migrate.CheckResult{Passed: true})
		if strings.HasPrefix(report[0].Reason, "ready") != ready || !report[len(report)-1].IsGeneral {
			t.Errorf("%s: the verdict is %q; want ready: %t, and the general differences last in %v", setting, report[0].Reason, ready, report)
		}
	}
}

// No entry is longer than a paragraph, however long its setting is.
func TestLongEntriesAreShortened(t *testing.T) {
	for _, l := range convertText(t, "", "mynetworks = "+strings.Repeat("!10.1.0.0/16, 10.0.0.0/8, ", 100), "").Report.Sorted() {
		if len(l.Option+l.Reason) > 700 {
			t.Errorf("%d bytes: %v", len(l.String()), l)
		}
	}
}
