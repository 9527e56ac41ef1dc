package postfix

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/migrate"
)

// decisions returns the report entries that keep the verdict from being "ready".
func decisions(r *migrate.Result) string {
	var lines []string
	for _, l := range r.Report.Sorted() {
		if l.Outcome.IsDecision() {
			lines = append(lines, l.String())
		}
	}
	return strings.Join(lines, "\n")
}

const (
	trusted   = "mynetworks = 127.0.0.0/8\n"
	relayAuth = "relayhost = [hub.example]:587\nsmtp_tls_security_level = encrypt\nsmtp_sasl_auth_enable = yes\nsmtp_sasl_password_maps = static:u:p\n"
)

func TestSettingsThatAffectMailAreDecisions(t *testing.T) {
	for _, c := range []struct{ main, master, want string }{
		{main: "allow_mail_to_commands =", want: "allow_mail_to_commands"},
		{main: "always_add_missing_headers = yes", want: "submission.headers_from"},
		{main: "always_bcc = vault\nheader_checks = regexp:{ {/^Subject: x/ REDIRECT trap@a.example} }", want: "here always_bcc can still"},
		{main: "recipient_canonical_maps = inline:{ann=bob}", want: "X-Original-To"},
		{main: "header_checks = regexp:{ {/^From:.*www-data/ DISCARD} }", want: "generated From"},
		{main: "header_checks = regexp:{ {/^(From|Sender):.*www-data/ PREPEND X-Web: yes} }", want: "generated From"},
		{main: "header_checks = regexp:{ {/^To: root$$/ REDIRECT cron@a.example} }", want: "myorigin appended"},
		{main: "smtp_generic_maps = inline:{@a.example=@b.example}\nsmtp_header_checks = regexp:{ {/^From:(.*)/ PREPEND Reply-To:$$1} }", want: "rewrites the new header"},
		{main: "authorized_submit_users =", want: "authorized_submit_users"},
		{main: "message_size_limit = 50000000", master: " -o message_size_limit=10240000", want: "message_size_limit = 10240000"},
		{main: relayAuth, master: "relay unix - - n - - smtp\n -o smtp_sasl_auth_enable=no", want: "smtp_sasl_auth_enable = no"},
		{master: "2525 inet n - n - 1 postscreen\n -o postscreen_pipelining_enable=yes\nsmtpd pass - - n - - smtpd", want: "postscreen_pipelining_enable"},
		{master: "lmtp unix - - n - - lmtp flags=O", want: "flags=O"},
		{master: " -o recipient_delimiter=-", want: "recipient_delimiter"},
		{main: "mydestination =\nrecipient_delimiter = +-", want: "recipient_delimiter"},
		{main: "smtp_dns_support_level = disabled", want: "smtp_dns_support_level"},
		{main: "smtpd_sasl_auth_enable = yes\nsmtpd_sasl_authenticated_header = yes", want: "smtpd_sasl_authenticated_header"},
		{main: "multi_instance_directories = /etc/postfix-out", want: "multi_instance_directories"},
		{main: "smtpd_recipient_limit = 20", want: "smtpd_recipient_limit"},
		{main: "strict_rfc821_envelopes = yes", want: "strict_rfc821_envelopes"},
		{main: "inet_protocols = ipv6", want: "inet_protocols"},
		{main: "remote_header_rewrite_domain = domain.invalid", want: "remote_header_rewrite_domain"},
		{main: "smtpd_data_restrictions = static:REJECT", want: "smtpd_data_restrictions"},
		{main: "smtp_tls_policy_maps = inline:{a.example=secure}", want: "valid for the MX host"},
		{main: "smtp_tls_security_level = verify\nsmtp_tls_CAfile = /own.pem\nsmtp_tls_CApath = /etc/ssl/certs", want: "smtp_tls_CApath"},
		{main: "smtpd_tls_protocols = TLSv1.3", want: "smtpd_tls_protocols"},
		{main: "smtpd_tls_exclude_ciphers = aNULL, SHA1", want: "smtpd_tls_exclude_ciphers"},
		{main: "smtpd_milters = inet:8891\nmilter_macro_daemon_name = ORIGINATING", want: "milter_macro_daemon_name"},
		{main: "smtpd_milters = inet:8891\nheader_checks = regexp:{ {/^X-Spam-/ IGNORE} }", want: "headers that milters add"},
		{main: "header_checks = regexp:{ {/^Received:.*Authenticated sender/ IGNORE} }", want: "Received header of Postfix"},
		{main: `header_checks = regexp:{ {/^Received: from [^ ]+ \([^ ]+ \[.*\]\)(.*)/ REPLACE Received: from hidden$$1} }`, want: "Received header of Postfix"},
	} {
		if got := decisions(convertText(t, "", trusted+c.main, c.master)); !strings.Contains(got, c.want) {
			t.Errorf("%s%s: no decision mentions %q in:\n%s", c.main, c.master, c.want, got)
		}
	}
}

func TestSettingsWithoutEffectAreReady(t *testing.T) {
	for _, c := range []struct{ main, master string }{
		{
			main:   "postscreen_greet_action = enforce\nmilter_default_action = accept",
			master: " -o milter_macro_daemon_name=ORIGINATING\n -o smtp_tls_security_level=none",
		},
		{main: "smtpd_sasl_type = dovecot\nsmtpd_sasl_path = private/auth\nsmtpd_sasl_local_domain = $myhostname\nsmtp_sasl_password_maps = static:u:p"},
		{main: "smtpd_tls_CApath = /etc/ssl/certs\nsmtp_tls_CApath = /own\nunknown_address_reject_code = 554\nbounce_notice_recipient = ops"},
		{main: "virtual_mailbox_domains = a.example\nvirtual_transport = lmtp:inet:10.0.0.1:24\nvirtual_uid_maps = static:5000\nvirtual_mailbox_base = /var/vmail"},
		{main: "smtpd_tls_protocols = !SSLv2, !SSLv3, !TLSv1\nsmtp_tls_mandatory_protocols = >=TLSv1.2\nsmtpd_tls_ciphers = high\nsmtpd_tls_exclude_ciphers = aNULL, RC4, 3DES"},
		{main: "header_checks = regexp:{ {/^To:.*@far.example/ REJECT}, {/lottery/ DISCARD}, {/^From:/ WARN} }"},
		{main: "header_size_limit = 4096000\npolicyd-spf_time_limit = 3600\nmailbox_size_limit = 51200000\nsmtpd_client_connection_count_limit = 0"},
		{main: "smtp_generic_maps = inline:{@a.example=@b.example}\ndefault_transport = plain", master: "plain unix - - n - - smtp\n -o smtp_generic_maps="},
		{main: "header_checks = regexp:{ {/^Subject: x/ REJECT} }\nnested_header_checks ="},
	} {
		if got := decisions(convertText(t, "", trusted+c.main, c.master)); got != "" {
			t.Errorf("%s%s: want no decision, got:\n%s", c.main, c.master, got)
		}
	}
}

func TestFrequentSettingsAreConverted(t *testing.T) {
	const flat = "nested_header_checks =\nheader_checks = "
	for _, c := range []struct{ main, master, want, not string }{
		{main: "header_checks = regexp:{ {/^Subject: x/ REJECT} }", want: `fields \+ message.attached_fields`},
		{main: flat + "regexp:{ {/^Subject: x/ REJECT} }", want: "fields.exists", not: "attached_fields"},
		{main: "always_add_missing_headers = yes\nlocal_header_rewrite_clients = static:all", want: "submission", not: "headers_from"},
		{
			main: "mailbox_command = /bin/cat\nprepend_delivered_header = file",
			want: `(?s)original_to.*ORIGINAL_RECIPIENT.*suffix.lowerAscii.*delivered_to: '""'`,
		},
		{main: "smtputf8_enable = no", want: "SMTPUTF8: nobody"},
		{main: "smtpd_helo_required = yes", want: `client.helo == ""', do: reject`},
		{main: "smtp_address_preference = ipv4", want: "ip: prefer4"},
		{main: "inet_protocols = ipv4", want: `(?s)127.0.0.0/8, "::1".*nets.ipv6, do: defer`},
		{main: "delay_warning_time = 4h", want: "warn_if"},
		{main: relayAuth + "smtp_sasl_tls_security_options = noanonymous\nsmtp_sasl_mechanism_filter = plain, login", want: `mechanisms: \[PLAIN, LOGIN\]`},
		{main: "smtp_tls_security_level = may\nsmtp_tls_CAfile = /own.pem", not: "own.pem"},
		{main: "non_smtpd_milters = inet:8891", master: "pickup unix n - n 60 1 pickup\n -o receive_override_options=no_milters", not: "8891"},
		{main: flat + "regexp:{ {/^X-A:/ HOLD}, {/^X-B:/ REJECT 4.7.0 later} }", want: `(?s)do: defer, reply: 451 4.7.0 later.*do: hold`},
		{main: flat + `pcre:{ {/^X- ( A | B\ [ c] ):/x IGNORE}, {|^X-Path: /| IGNORE} }`, want: `(?s)\^X-\(A\|B\\ \[ c\]\):.*X-Path: //`},
		{main: flat + `pcre:{ {/^Received:[^\n]*(.*)/ REPLACE Received: from hidden$$1} }`, want: "from hidden", not: "hide_client"},
		{main: "smtp_header_checks = regexp:{ {/^Mime-Version:/ IGNORE} }", want: `!/\^\(mime-version:`},
		{main: flat + "regexp:{ {/^Mime-Version:/ IGNORE} }", want: "Mime-Version", not: "mime-version"},
	} {
		r := convertText(t, "", trusted+c.main, c.master)
		if text := r.Format("", ""); !regexp.MustCompile(c.want).MatchString(text) || c.not != "" && strings.Contains(text, c.not) || decisions(r) != "" {
			t.Errorf("%s%s: want %q, without %q and without decisions, got:\n%s%s", c.main, c.master, c.want, c.not, text, decisions(r))
		}
	}
}

func TestLoopbackOnlyListensOnBothAddresses(t *testing.T) {
	for protocols, want := range map[string]bool{"all": hasIPv6Loopback(), "ipv4": false} {
		r := convertText(t, "", "inet_interfaces = loopback-only\ninet_protocols = "+protocols, "")
		if slices.ContainsFunc(r.Listeners, func(l migrate.Mapping) bool { return l.Get("address") == "[::1]:25" }) != want {
			t.Errorf("inet_protocols = %s: want a listener on ::1: %t, got %v", protocols, want, r.Listeners)
		}
	}
}

// Leaving out master.cf needs a decision only if it adds something.
func TestOmittedMasterIsNoticed(t *testing.T) {
	for master, ready := range map[string]bool{"relay unix - - n - - smtp\n -o syslog_name=relay\n": true, "submission inet n - n - - smtpd\n": false} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"main.cf": "compatibility_level = 3.6\nalias_maps =\n" + trusted, "master.cf": "smtp inet n - n - - smtpd\n" + master,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		r, err := Convert(Source{Main: filepath.Join(dir, "main.cf"), Hostname: "mx.corp.example"})
		if err != nil {
			t.Fatal(err)
		}
		if got := decisions(r); (got == "") != ready {
			t.Errorf("%s: want ready: %t, got decisions %q", master, ready, got)
		}
	}
}
