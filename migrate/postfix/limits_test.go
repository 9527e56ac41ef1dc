package postfix

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestClientListsAndLimitsAreConverted(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"cidr": "10.1.0.0/16 OK\n", "hash": "10.2.0.1 OK\n", "numbers": "10.2.0.1 1\n", "transport": "a.example polite:\nb.example turtle\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const rate, routed = "smtpd_client_message_rate_limit = 600\n", "transport_maps = texthash:DIR/transport\n"
	const services = "polite unix - - n - - smtp\nturtle unix - - n - - smtp"
	for _, c := range []struct{ main, master, want, not string }{
		{main: "mynetworks = 127.0.0.1 cidr:DIR/cidr", want: `(?s)include: \[mynetworks, mynetworks2\].*bare_lf: all_mynetworks.*from: all_mynetworks`},
		{main: "mynetworks = !10.1.2.3 cidr:DIR/cidr", want: `include: \[.!mynetworks., mynetworks2\]`},
		{main: "mynetworks = texthash:DIR/hash", want: `(?s)mynetworks:\s+.?file: \S+/hash.*bare_lf: mynetworks`},
		{main: "mynetworks = texthash:DIR/numbers", want: `(?s)mynetworks: \[10.2.0.1\].*bare_lf: mynetworks`},
		{main: "mynetworks = cidr:{ {10.3.0.0/16 OK} } inline:{10.4.0.1=x}", want: `(?s)\[10.3.0.0/16\].*\[10.4.0.1\].*bare_lf: all_mynetworks`},
		{main: "smtpd_forbid_bare_newline = reject\nsmtpd_forbid_bare_newline_exclusions = 10.5.0.1", want: `(?s)bare_lf: \[10.5.0.1\].*bare_lf: bare_lf`},
		{main: rate, want: `!\(client.ip in nets.mynetworks\).*600/1m`},
		{
			main: rate + "smtpd_client_event_limit_exceptions = 10.6.0.0/16",
			want: `(?s)rate_exceptions: \[10.6.0.0/16\].*!\(client.ip in nets.rate_exceptions\)`,
		},
		{main: rate + "smtpd_client_event_limit_exceptions =", want: `name: clients, per:`},
		{main: rate + "smtpd_client_event_limit_exceptions = static:all", not: "600/1m"},
		{master: "submission inet n - n - - smtpd\n -o smtpd_client_message_rate_limit=5", want: `client.listener == "submission".*5/1m`},
		{main: routed + "polite_destination_concurrency_limit = 2\nturtle_destination_rate_delay = 3s\nturtle_destination_recipient_limit = 5", master: services,
			want: `(?s)"transport_polite"[^}]*connections: 2}.*"transport_turtle"[^}]*connections: 1, recipients_per_message: 5, messages_per_minute: 20`, not: "name: smtp, if"},
		{
			main:   routed + "default_destination_rate_delay = 1m\npolite_destination_rate_delay = 0",
			master: services, want: `"transport", "internet"[^}]*messages_per_hour: 60`, not: "name: polite, if",
		},
		{
			main: routed, master: "polite unix - - n - 3 smtp\nturtle unix - - n - 100 smtp",
			want: `"transport_polite"[^}]*connections: 3`, not: "transport_turtle",
		},
		{main: "smtp_destination_recipient_limit = 1\nsmtp_destination_rate_delay = 1s", want: "recipients_per_message: 1", not: "messages_per_"},
		{
			main: "relayhost = [hub.example]\nrelay_domains = a.example\nrelay_destination_concurrency_limit = 2",
			want: `(?s)transport: relay.*"relay_relayhost"[^}]*connections: 2`,
		},
		{main: "default_destination_concurrency_limit = 20", not: "sites"},
		{main: "relayhost = [hub.example]\nsmtp_tls_security_level = secure\ntransport_maps = inline:{a.example=smtp:[b.example]}", want: "tls: verify"},
		{main: "virtual_mailbox_domains = a.example\nvirtual_transport = smtp:[b.example]\nsmtp_tls_policy_maps = inline:{[b.example]=verify}", want: `\[b.example\], tls: verify`},
	} {
		r := convertText(t, "", trusted+strings.ReplaceAll(c.main, "DIR", dir), c.master)
		if text := r.Format("", ""); !regexp.MustCompile(c.want).MatchString(text) || (c.not != "" && strings.Contains(text, c.not)) || decisions(r) != "" {
			t.Errorf("%s\n%s: want %q, without %q and without decisions, got:\n%s%s", c.main, c.master, c.want, c.not, text, decisions(r))
		}
	}
}

func TestWeakerPoliciesAndLostClientsAreDecisions(t *testing.T) {
	const hub, secure = "relayhost = [hub.example]\n", "smtp_tls_security_level = secure\n"
	for _, c := range []struct{ main, master, want string }{
		{main: "mynetworks = 127.0.0.1 scanner.corp.example", want: "bare line feeds"},
		{main: secure + "relayhost = hub.example", want: "valid for the MX host"},
		{main: secure + hub + "smtp_fallback_relay = other.example", want: "valid for the MX host"},
		{main: secure + hub + "transport_maps = inline:{a.example=smtp:}", want: "valid for the MX host"},
		{main: secure + hub + "sender_dependent_relayhost_maps = inline:{@a.example=b.example}", want: "valid for the MX host"},
		{main: secure + hub + "content_filter = smtp:scan.example", want: "valid for the MX host"},
		{
			main:   hub + "transport_maps = inline:{a.example=strict:b.example}",
			master: "strict unix - - n - - smtp\n -o smtp_tls_security_level=secure", want: "valid for the MX host",
		},
		{main: "relayhost = hub.example\nsmtp_tls_policy_maps = inline:{hub.example=secure}", want: "valid for the MX host"},
		{main: hub + "smtp_tls_policy_maps = inline:{ {[hub.example] = secure match=other.example} }", want: "such as match"},
		{main: hub + "smtp_tls_policy_maps = unionmap:{static:secure}", want: "cannot be listed"},
		{main: hub + "smtp_fallback_relay = [b.example]\nsmtp_tls_policy_maps = inline:{[b.example]=verify}", want: "first next hop"},
		{main: secure + hub + "smtp_tls_secure_cert_match = other.example", want: "smtp_tls_secure_cert_match"},
	} {
		if got := decisions(convertText(t, "", trusted+c.main, c.master)); !strings.Contains(got, c.want) {
			t.Errorf("%s\n%s: no decision mentions %q in:\n%s", c.main, c.master, c.want, got)
		}
	}
}
