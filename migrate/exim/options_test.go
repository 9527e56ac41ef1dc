package exim

import (
	"slices"
	"strings"
	"testing"

	"quorumta/migrate"
)

// Beginnings of configurations, which end inside an ACL statement, a router or a transport.
const (
	base        = "tls_advertise_hosts =\n"
	inStatement = base + "acl_smtp_rcpt = r\nbegin acl\nr:\n accept hosts = 127.0.0.1\n "
	inRouter    = base + "begin transports\nt:\n driver = smtp\nbegin routers\nr:\n transport = t\n driver = manualroute\n route_list = * a.example\n "
	inTransport = base + "begin routers\nr:\n transport = t\n driver = manualroute\n route_list = * a.example\nbegin transports\nt:\n driver = smtp\n "
	inPipe      = base + "begin routers\nr:\n transport = t\n driver = accept\nbegin transports\nt:\n driver = pipe\n command = /bin/cat\n user = mail\n "
	inSigner    = inTransport + "dkim_domain = a.example\n dkim_selector = s\n dkim_private_key = /key\n "
	withLogin   = "\n hosts_try_auth = *\nbegin authenticators\na:\n driver = plaintext\n client_condition = ${if def:tls_out_cipher}\n client_send = : ann : secret"
	inLogin     = base + "begin authenticators\na:\n driver = dovecot\n server_socket = /run/auth\n"
)

// An option that affects mail and is not converted is a decision.
func TestOptionsThatAffectMailAreDecisions(t *testing.T) {
	for text, option := range map[string]string{
		"acl_smtp_data_prdr = p\nbegin acl\np:\n deny senders = :\n accept":     "acl_smtp_data_prdr",
		"local_scan_path = /lib/scan.so":                                        "local_scan_path",
		"delay_warning = 1h30m":                                                 "delay_warning",
		"delay_warning_condition = no":                                          "delay_warning_condition",
		"received_header_text = Received: by me":                                "received_header_text",
		inStatement + "remove_header = $acl_m_names":                            "remove_header",
		inRouter + "errors_to = ${if eq{$domain}{a}{b@a.example}fail}":          "errors_to",
		inRouter + "self = reroute:b.example":                                   "self",
		inRouter + "pass_on_timeout":                                            "pass_on_timeout",
		inRouter + "router_home_directory = /srv":                               "router_home_directory",
		inTransport + "return_path =":                                           "return_path",
		inTransport + "tls_sni = b.example":                                     "tls_sni",
		inTransport + `headers_add = X-A: 1\n 2`:                                "headers_add",
		inPipe + "temp_errors = *":                                              "temp_errors",
		inPipe + "environment = A=1":                                            "environment",
		inLogin:                                                                 "a:",
		inLogin + " server_advertise_condition = ${if eq{$received_port}{587}}": "server_advertise_condition",
		"recipients_max = 5":                                                    "recipients_max",
		inTransport + "tls_verify_hosts = b.example" + withLogin:                "tls_verify_hosts",

		inStatement + "add_header = X-Client: $sender_host_address\n" + strings.TrimPrefix(inTransport, base) + "headers_remove = x-client": "headers_remove",
	} {
		r := convertFiles(t, "", map[string]string{"exim.conf": text})
		if !slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool { return strings.HasPrefix(l.Option, option) && l.Outcome.IsDecision() }) {
			t.Errorf("%s is not a decision: %v", option, r.Report)
		}
	}
}

// Frequent options are converted, and those that cannot affect mail need no decision.
func TestFrequentOptionsNeedNoDecision(t *testing.T) {
	t.Setenv("IMPORT_PASSWORD", "secret")
	t.Setenv("IMPORT_HEADERS", "From:Date")
	const hasPassword = "${if !eq{${env{IMPORT_PASSWORD}{$value}{}}}{}"
	for text, want := range map[string]string{
		base + "daemon_smtp_port = 2525":                                               `address: ":2525"`,
		base + "message_size_limit = 0":                                                "message: 1024GB",
		base + "smtp_active_hostname = b.example":                                      "hostname: relay.corp.example",
		base + "delay_warning = 0s":                                                    "warn_after: []",
		base + "bounce_return_size_limit = 10K":                                        "max_body: 10KB",
		base + "queue_only_load = 8\nlookup_open_max = 9":                              "",
		inStatement + "control = submission":                                           "headers_remove: [Sender]",
		inStatement + "control = submission/sender_retain":                             "headers_remove: []",
		inStatement + "verify = ${env{IMPORT_UNSET}{a}{sender}}":                       "sender.known",
		inRouter + "self = pass":                                                       "self: pass",
		inRouter + "headers_remove = Received":                                         "headers_remove: [Received]",
		inTransport + `headers_add = X-A: 1\nX-B: 2`:                                   `['"X-A: 1"', '"X-B: 2"']`,
		inTransport + "tls_certificate = /c.pem":                                       "{cert: /c.pem, key: /c.pem}",
		inTransport + "tls_sni = a.example\n max_parallel = 2":                         "",
		inTransport + "tls_verify_hosts = !*" + withLogin:                              "over: tls",
		inTransport + "tls_verify_hosts = :" + withLogin:                               "over: tls",
		inTransport + "tls_verify_hosts = a.example" + withLogin:                       "optional: true",
		base + "begin routers\nr:\n driver = redirect\n data = $local_part@a.example":  "rcpt.local.lowerAscii()",
		inPipe + "temp_errors = 64 : 75":                                               "temporary: [64, 75]",
		inSigner + "dkim_canon = simple":                                               "canon: simple/simple",
		inSigner + "dkim_sign_headers = ${env{IMPORT_HEADERS}}":                        "headers: [From, Date]",
		base + "acl_smtp_data_prdr = p\nbegin acl\np:\n warn set acl_m_a = y\n accept": "",
		inSigner + "dkim_strict = 0":                                                   "optional: true",
		inSigner + "dkim_sign_headers = From:To":                                       "headers: [From, To]",
		"domainlist d = ${env{IMPORT_UNSET}}\n" + inStatement + "domains = +d":         "${env.IMPORT_UNSET:-}",
		base + "begin routers\nr:\n driver = redirect\n data = a\n user = list\n pipe_transport = t\nbegin transports\nt:\n driver = pipe": "user: list",
		inTransport + "hosts_require_auth = " + hasPassword + "{*}{}}\nbegin authenticators\na:\n driver = plaintext\n client_send = : ann : ${env{IMPORT_PASSWORD}}\n" +
			" client_condition = " + hasPassword + "}": `env.IMPORT_PASSWORD != ""`,
	} {
		r := convertFiles(t, "", map[string]string{"exim.conf": text})
		if got := r.Format("", ""); !strings.Contains(got, want) {
			t.Errorf("%q gives\n%s\nwant %s", text, got, want)
		}
		for _, l := range r.Report {
			if l.Outcome.IsDecision() {
				t.Errorf("%q needs a decision: %v", text, l)
			}
		}
	}
}

// The entry "*" applies to IP addresses if, and only if, the lookup type has a default entry.
func TestDefaultEntryAppliesToIPAddresses(t *testing.T) {
	const login = inTransport + "hosts_try_auth = *\nbegin authenticators\na:\n driver = plaintext\n client_send = : ann : "
	for text, want := range map[string]string{
		login + "${lookup{$host}nwildlsearch{/table}}":                              `find((site.hosts + ["*"]))`,
		login + "${lookup{$host}partial-lsearch{/table}}":                           "find(site.hosts)",
		inStatement + "condition = ${lookup{$sender_host_address}lsearch*{/table}}": `[string(client.ip), "*"]`,
	} {
		if got := convertFiles(t, "", map[string]string{"exim.conf": text}).Format("", ""); !strings.Contains(got, want) {
			t.Errorf("%q gives\n%s\nwant %s", text, got, want)
		}
	}
}
