package lint

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/testenv"
)

const base = `node: n1
hostname: mx.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: ca.pem, key: secret}}
nets: {private: [10.0.0.0/8], devices: [10.1.0.0/16]}
lists: {ours: [corp.example, "*.corp.example"], slow: {file: table}, direct: {file: table}}
`

// Abbreviations for the cases.
var abbreviations = strings.NewReplacer(
	"SMARTHOST", `{name: out, hosts: ["smtp.isp.example:587"]}`,
	"BANK", `{name: bank, if: rcpt.domain == "bank.example", hosts: [mx.bank.example]}`,
	"LOGIN", `user: relay, password_file: secret, hosts: [smtp.isp.example]`,
	"ISP", `name: out, hosts: ["smtp.isp.example:587"], transport: isp`,
	"LDAP", `servers: ["ldap://dc.example"], filter: "(mail=%s)", ca: ca.pem`,
)

// mistake is a configuration with one finding. Replacing the text wrong with right corrects it.
type mistake struct {
	text, wrong, right string
	// want holds the finding's path and a part of its message, separated by a space.
	want string
}

// find returns the findings for sections that are added to base. They get a smarthost if they have no routers.
func find(t *testing.T, dir, sections string) []strict.Finding {
	t.Helper()
	f := load(t, dir, sections)
	return CheckSettings(f, f.Env().NewAnalyzer())
}

// load implements find.
func load(t *testing.T, dir, sections string) *config.File {
	t.Helper()
	if !strings.Contains(sections, "routers:") {
		sections += "\nrouters: [SMARTHOST]"
	}
	f, err := config.LoadText([]byte(base+abbreviations.Replace(sections)+"\n"), filepath.Join(dir, "quorumta.yaml"), config.Options{Node: ""})
	if err != nil {
		t.Fatalf("%s\n%v", sections, err)
	}
	return f
}

// newDirectory returns a directory with the files that the cases name.
func newDirectory(t *testing.T) string {
	dir := t.TempDir()
	testenv.NewCA(t).Write(t, filepath.Join(dir, "ca.pem"), filepath.Join(dir, "secret"))
	if err := os.WriteFile(filepath.Join(dir, "table"), []byte("a.example\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// checkMistakes verifies that each mistake has its finding, and that its correction has none.
func checkMistakes(t *testing.T, mistakes []mistake) {
	t.Helper()
	dir := newDirectory(t)
	for _, m := range mistakes {
		path, message, _ := strings.Cut(m.want, " ")
		if got := find(t, dir, m.text); len(got) != 1 || got[0].Path != path ||
			!strings.Contains(got[0].Message, message) || strings.Contains(got[0].Message, "%!") {
			t.Errorf("%s\nFind() = %v, want %q", m.text, got, m.want)
		}
		corrected := strings.Replace(m.text, m.wrong, m.right, 1)
		if got := find(t, dir, corrected); len(got) > 0 {
			t.Errorf("%s\nFind() = %v, want nothing", corrected, got)
		}
	}
}

func TestHiddenEntries(t *testing.T) {
	const hidden = "routers[1] router bank is never used"
	checkMistakes(t, []mistake{
		{`routers: [SMARTHOST, BANK]`, "SMARTHOST, BANK", "BANK, SMARTHOST", hidden + ", because out above it takes all of its mail; move it above out"},
		{`routers: [{name: a, mx: {}}, BANK]`, "mx: {}", "mx: {}, host_find_failed: decline", hidden},
		{`routers: [{name: a, mx: {}}, BANK]`, "mx: {}", "mx: {}, pass_on_timeout: true", hidden},
		{`routers: [{name: a, mx: {}}, BANK]`, "mx: {}", "mx: {check_secondary_mx: true}", hidden},
		{`routers: [{name: a, mx: {}, if: "true"}, BANK]`, "mx: {}", "mx: {}, unseen: true", hidden},
		{`routers: [{name: a, mx: {}, suffix: ["+*"], suffix_optional: true}, BANK]`, ", suffix_optional: true", "", hidden},
		{`routers: [{name: a, hosts: ["${vars.hop}"], more: false}, BANK]`, ", more: false", "", hidden},
		{`routers: [{name: a, redirect: {data: '":fail: no"'}}, BANK]`, ":fail: no", "ops@corp.example", hidden},
		{`routers: [{name: a, mx: {}, if: 'rcpt.domain.endsWith(".example")'}, BANK]`, `".example"`, `".org"`, hidden},
		{`routers: [{name: a, mx: {}, if: '!(rcpt.domain in lists.ours)'}, BANK]`, "ours", "slow", hidden},
		{`routers: [{name: a, mx: {}, if: 'client.tls || rcpt.domain=="bank.example"'}, BANK]`, "||", "&&", hidden},
		{`routers: [{name: a, mx: {}, if: sender.domain == "a.example"}, {name: b, if: sender == "x@a.example", hosts: [b.example]}]`, "x@a", "x@b", "routers[1] never used"},
		{
			`routers: [{name: a, mx: {}, if: client.ip in nets.private}, {name: b, if: client.ip in nets.devices, hosts: [b.example]}]`,
			"in nets.devices", "in nets.devices || client.tls", "routers[1] never used",
		},
		{`routers: [SMARTHOST, {name: b, if: client.tls, mx: {}}]`, "client.tls", `"false"`, "routers[1] never used"},
		{`routers: [{name: c, copy: '"a@corp.example"'}, SMARTHOST, BANK]`, "name: c", "name: c, redirect_router: bank", "routers[2] never used"},
		{
			`routers: [SMARTHOST, {name: j, journal: a@corp.example}]`,
			"SMARTHOST, {name: j, journal: a@corp.example}", "{name: j, journal: a@corp.example}, SMARTHOST", "routers[1] different conditions",
		},
		{
			`retry: [{name: default, steps: [F 4d 1h]}, {name: otp, if: 'sender == "otp@corp.example"', steps: []}]`,
			"default,", "default, errors: [quota],", "retry[1] move it above default",
		},
		{`retry: [{name: a, errors: [rcpt_4xx], steps: []}, {name: b, errors: [rcpt_452], steps: []}]`, "rcpt_4xx", "rcpt_42x", "retry[1] never used"},
		{`retry: [{name: a, if: 'sender in ["a@x", "b@x"]', steps: []}, {name: b, if: 'sender == "b@x" && rcpt.local == "c"', steps: []}]`, `, "b@x"]`, "]", "retry[1] never used"},
		{
			`sites: [{name: a, connections: 1}, {name: b, if: '"x" in site.hosts', connections: 2}]`,
			"name: a", `name: a, if: '"y" in site.hosts'`, "sites[1] never used",
		},
		{`priorities: [{name: a}, {name: b, if: client.tls, priority: 2}]`, "name: a", "name: a, if: message.report", "priorities[1] never used"},
		{`dsn: {language: [{name: a, use: en}, {name: b, if: message.bulk, use: de}]}`, "{name: a, use: en}, ", "", "dsn.language[1] never used"},
		{`rewrites: [{name: a, stop: true}, {name: b, to: 'address.local + "@a.example"'}]`, "stop: true", "stop: true, in: [from]", "rewrites[1] never used"},
		{
			`header_edits: [{name: a, match: [/^X-/], do: keep}, {name: b, match: [/^X-/, /secret/]}]`,
			"do: keep", "do: keep, if: client.tls", "header_edits[1] never used",
		},
		{
			"routers: [{ISP, tls: verify}]\ntransports: [{name: isp, smtp: {auth: [{LOGIN}, {LOGIN, if: client.tls}]}}]",
			"{LOGIN},", "{LOGIN, if: message.report},", "transports[0].smtp.auth[1] never used",
		},
	})
}

func TestIneffectiveRouterSettings(t *testing.T) {
	checkMistakes(t, []mistake{
		{`routers: [{name: c, copy: '"a@corp.example"', tls: verify}, SMARTHOST]`, ", tls: verify", "", "routers[0].tls connects to no host"},
		{
			`routers: [{name: j, journal: a@corp.example, headers_remove: [X-A]}, SMARTHOST]`,
			", headers_remove: [X-A]", "", "routers[0].headers_remove only journals",
		},
		{`routers: [{name: a, if: client.tls, mx: {}, pass_router: out}, SMARTHOST]`, "mx: {}", "mx: {}, self: pass", "routers[0].pass_router never passes"},
		{`routers: [{name: a, mx: {}, redirect_router: a}]`, ", redirect_router: a", "", "routers[0].redirect_router expands no addresses"},
		{`routers: [{name: a, mx: {}, unseen: true}]`, "}]", "}, SMARTHOST]", "routers[0].unseen bounces"},
		{`routers: [{name: a, mx: {}, pass_on_timeout: true}]`, "}]", "}, SMARTHOST]", "routers[0].pass_on_timeout bounces"},
		{`routers: [{name: a, mx: {}, fallback: [10.2.0.1], ignore_target_hosts: [private]}]`, "private", "devices", "routers[0] never connects to 10.2.0.1"},
		{`routers: [{name: a, hosts: [192.0.2.1], dane: require}]`, "192.0.2.1", "a.example", "routers[0] defers all mail"},
		{"routers: [{name: a, mx: {}, dane: on}]\ndns: {servers: [192.0.2.53]}", "53]", "53], trust_ad: true", "routers[0] no resolver is trusted"},
	})
}

func TestIneffectiveTransportSettings(t *testing.T) {
	with := func(router, smtp string) string {
		return "routers: [{" + router + "}]\ntransports: [{name: isp, smtp: {" + smtp + "}}]"
	}
	const pool = "\npools: [{name: p, addresses: [{name: a, source: [192.0.2.1], helo: a.example}]}]"
	checkMistakes(t, []mistake{
		{with("ISP, tls: require", "tls: {ca: ca.pem}"), "require", "verify", "transports[0].smtp.tls.ca accepts any certificate"},
		{with("name: a, mx: {}, transport: isp, tls: require", "tls: {ca: ca.pem}"), "require", "try", "transports[0].smtp.tls.ca accepts any"},
		{with("ISP, tls: try", "tls: {ca: ca.pem}"), ", tls: try", "", "transports[0].smtp.tls.ca accepts any certificate"},
		{with("ISP, tls: verify", "auth: {user: a, password: b, hosts: [old.example]}"), "old", "smtp.isp", "transports[0].smtp.auth[0].hosts never sent"},
		{with("ISP, tls: off", "tls: {cert: ca.pem, key: secret}"), "off", "try", `transports[0].smtp.tls.cert "tls: off"`},
		{with("ISP", `tls: {min: "1.3"}`), "ISP", "ISP, tls: require", "transports[0].smtp.tls.min plaintext"},
		{with("ISP, tls: require", "auth: {LOGIN}"), "require", "verify", "routers[0] its mail waits"},
		{with("name: a, if: client.tls, hosts: [mail], transport: isp}, {ISP", "auth: {LOGIN}"), "ISP", "ISP, tls: verify", "routers[1] cannot send"},
		{with("ISP", "auth: {LOGIN}"), "LOGIN", "LOGIN, over: tls", `routers[0] "tls: try" does not satisfy`},
		{with("ISP", "auth: {LOGIN}"), "LOGIN", "LOGIN, optional: true", "routers[0] cannot send"},
		{with("ISP", "auth: {LOGIN}"), "ISP", "ISP, dane: require", "routers[0] unless the host uses DANE"},
		{with("ISP", "auth: {user: a, password: b}"), "ISP", "ISP, tls: verify", "routers[0] list the servers that they belong to"},
		{with("ISP, tls: off", "auth: {LOGIN, over: tls, optional: true}"), "over: tls", "over: clear", "routers[0] without logging in"},
		{
			with("ISP, tls: verify, fallback: [backup.isp.example]", "auth: {LOGIN}"),
			"LOGIN", `user: a, password: b, hosts: ["*.isp.example"]`, "routers[0] not to backup.isp.example",
		},
		{
			with("name: a, tls: verify, transport: isp, upstreams: [{hosts: [smtp.isp.example]}, {hosts: [b.example]}]", "auth: {LOGIN}"),
			"[b.example]", "[b.example], transport: smtp", "routers[0].upstreams[1] not to b.example",
		},
		{
			with("name: a, hosts: [a.example], tls: verify, transport: isp", `auth: {user: a, password: b, hosts: ["a.example:587"]}`),
			"[a.example]", `["a.example:587"]`, "transports[0].smtp.auth[0].hosts port 25",
		},
		{with("ISP, tls: verify", "auth: {LOGIN, mechanisms: [XOAUTH2]}"), "XOAUTH2", "PLAIN", "transports[0].smtp.auth[0].mechanisms sends a password"},
		{with("name: a, hosts: [smtp.isp.example], tls: verify", "auth: {LOGIN}"), "verify", "verify, transport: isp", `routers[0] add "transport: isp"`},
		{with("name: a, mx: {}", "ip: '4'"), "mx: {}", `hosts: ["${vars.hop}"]`, "transports[0] no router uses it"},
		{with("ISP", "max_rcpt: 500"), "500", "100", "transports[0].smtp.max_rcpt more than 100"},
		{with("ISP", "") + pool, "smtp: {}", `smtp: {pool: '"p"'}`, "pools[0] never used"},
		{with("ISP", `pool: '"p"', helo: '"b.example"'`) + pool, `"b.example"`, `""`, "transports[0].smtp.helo every address"},
		{`transports: [{name: h, http: {url: "http://a.example", ca: ca.pem}}]`, "http://", "https://", "transports[0].http.ca uses no TLS"},
	})
}

func TestSiteRules(t *testing.T) {
	site := func(condition, routers string) string {
		return "transports: [{name: own, smtp: {}}]\nsites: [{name: s, connections: 1, if: '" + condition + "'}]\nrouters: [" + routers + "SMARTHOST]"
	}
	const (
		domain = `rcpt.domain == "slow.example"`
		hosts  = `hosts: ["smtp.isp.example:587"]`
		shared = "sites[0].if first message"
	)
	checkMistakes(t, []mistake{
		{site(domain, ""), "SMARTHOST", "{name: a, mx: {}}", "sites[0].if other mail of router out"},
		{site(domain, "BANK, "), "slow.example", "bank.example", shared},
		{site(domain, ""), "[SMARTHOST", `[{name: t, hosts: ["${vars.hop}"]}, SMARTHOST`, shared},
		{site(domain, ""), "[SMARTHOST", `[{name: t, if: rcpt.domain in lists.direct, mx: {}}, SMARTHOST`, shared},
		{site("rcpt.domain in lists.slow", ""), "[SMARTHOST", "[{name: a, if: rcpt.domain in lists.slow, transport: own, " + hosts + "}, SMARTHOST", shared},
		{site(`rcpt.domain.matches("^bank")`, ""), "[SMARTHOST", "[BANK, SMARTHOST", shared},
		{
			site(`rcpt.domain == "corp.example"`, "{name: a, if: rcpt.domain in lists.ours, hosts: [in.example]}, "), `== "corp.example"`,
			"in lists.ours", "sites[0].if router a",
		},
		{site(`site.hosts.exists(h, h.endsWith(".isp.example")) && `+domain, ""), ".isp.example", ".other.example", shared},
		{
			site(`router == "a"`, "{name: a, if: '"+domain+"', "+hosts+"}, "), hosts,
			hosts + ", transport: own", "sites[0].if give router a a copy of transport smtp",
		},
		{site(`router == "a"`, "{name: a, if: rcpt.domain in lists.slow, "+hosts+"}, "), hosts, hosts + ", tls: verify", shared},
		{site(`router == "a"`, "{name: a, if: client.tls, "+hosts+"}, "), `== "a"`, `in ["a", "out"]`, shared},
		{site(`router == "a"`, "{name: a, if: client.tls, mx: {}}, {name: b, if: message.report, mx: {}}, "), "mx: {}", "mx: {}, transport: own", shared},
		{
			"sites: [{name: s, per: address, connections: 1}]", "]",
			"]\ntransports: [{name: smtp, smtp: {source: '\"192.0.2.1\"'}}]", "sites[0].per limits nothing",
		},
		{
			"sites: [{name: s, messages_per_connection: 500}]", "]",
			"]\ntransports: [{name: smtp, smtp: {connection_max_messages: 500}}]", "sites[0].messages_per_connection at most 100",
		},
		{
			"sites: [{name: s, connections: 5}]\nknown_sites: {providers: [{name: p, hosts: [p.example], connections: 2}]}", "name: s",
			`name: s, if: '"a" in site.hosts'`, "known_sites.providers[0] replaces them",
		},
	})
}

func TestRewritesAndHeaderEdits(t *testing.T) {
	const (
		constant   = `rewrites: [{name: one, to: '"relay@corp.example"'}]`
		transports = "\ntransports: [{name: isp, smtp: {}}]\nrouters: [{ISP, if: client.tls}, {name: a, mx: {}}]"
		subject    = `header_edits: [{name: e, match: ['/^Subject:(.*)/'], do: replace, text: 'Subject: ${1}'}]`
	)
	checkMistakes(t, []mistake{
		{constant, "one", "one, in: [envelope_from, from]", "rewrites[0] every recipient"},
		{constant, "one", "one, in: [envelope_to]", "rewrites[0] every recipient"},
		{constant, "one", `one, if: address.domain == "app.internal"`, "rewrites[0] every recipient"},
		{strings.Replace(constant, "one", `one, if: address != "relay@corp.example"`, 1), "!=", "==", "rewrites[0] every recipient"},
		{
			strings.Replace(constant, "one", `one, if: address != "relay@corp.example"`, 1), `address != "relay@`, `address.domain != "`,
			"rewrites[0] every recipient",
		},
		{constant, "[", "[{name: keep, if: address.domain in lists.ours, stop: true}, ", "rewrites[0] every recipient"},
		{`rewrites: [{name: one, if: client.tls, to: 'client.login + "@corp.example"'}]`, "client.login", "address.local", "rewrites[0] every recipient"},
		{`rewrites: [{name: one, to: '"a@corp.example"', transports: [smtp]}]`, "one", "one, in: [from]", "rewrites[0] To and Cc"},
		{`rewrites: [{name: one, to: '"Ann <a@corp.example>"', in: [from]}]`, "one", "one, whole: true", `rewrites[0].to "whole: true"`},
		{`rewrites: [{name: one, to: '"corp.example"', in: [from]}]`, `"corp`, `"@corp`, "rewrites[0].to write a whole address"},
		{`rewrites: [{name: one, to: '"<>"', in: [envelope_from, from]}]`, ", from]", "]", "rewrites[0].to null sender"},
		{
			`rewrites: [{name: g, to: address.address, transports: [smtp]}]` + transports,
			"[smtp]", "[smtp, isp]", `rewrites[0].transports "transports: [smtp, isp]"`,
		},
		{
			"header_edits: [{name: e, match: [/a/], transports: [smtp]}]\ntransports: [{name: isp, smtp: {}}]\nrouters: [{ISP}]",
			"[smtp]", "[isp]", "header_edits[0].transports never applies",
		},
		{`header_edits: [{name: e, match: ['/^X-Mailer:/', '/^X-Originating-IP:/']}]`, "/', '/", "|", "header_edits[0].match /^X-Mailer:|^X-Originating-IP:/"},
		{`header_edits: [{name: e, match: ['/^(To|Cc):/', '/^X-A|^bcc/']}]`, "bcc", "cc", "header_edits[0].match does nothing"},
		{`header_edits: [{name: e, match: ['/^Received:/', '/^X-A/']}]`, "'/^X-A", "'!/^X-A", "header_edits[0].match does nothing"},
		{`header_edits: [{name: e, match: ['/X-Mailer:/', '/User-Agent:/']}]`, "User-Agent:", "Outlook", "header_edits[0].match does nothing"},
		{`header_edits: [{name: e, match: ['/^X-Mailer$/']}]`, "$", ":", "header_edits[0].match matches no header"},
		{subject, "${1}", "$1", "header_edits[0].text write $1"},
		{subject, "${1}", "$${1}", "header_edits[0].text literally"},
		{strings.Replace(subject, "{1}", "{sender}", 1), "${sender}", "$1", "header_edits[0].text headers_add"},
	})
}

func TestIneffectiveInboundSettings(t *testing.T) {
	listener := func(keys string) string {
		return `listeners: [{name: mx, address: ":25", ` + keys + "}]\ntls: {cert: ca.pem, key: secret}"
	}
	const (
		backend = "\nlogins: [{name: users, dovecot: /run/auth}]"
		clamd   = "filters: [{name: av, clamd: /run/clamd}]"
		rule    = "\npolicy: {content: [{name: r, if: 'filters.av.found != \"\"', do: reject}]}"
	)
	checkMistakes(t, []mistake{
		{listener(`tls: {min: "1.3"}`), "min", "mode: offer, min", `listeners[0].tls.min "off"`},
		{listener("bare_lf: devices, strict: devices"), "bare_lf: devices", "bare_lf: private", "listeners[0].bare_lf takes precedence"},
		{listener("limits: {per_client: 5000}"), "5000", "500", "listeners[0].limits.per_client 2000"},
		{listener("priority: devices") + "\npriorities: [{name: p}]", "name: p", "name: p, if: client.tls", "listeners[0].priority overrides"},
		{
			listener("submission: {unqualified_for: [a.example]}"),
			"{unq", "{from: devices, headers_from: private, unq", "listeners[0].submission.unqualified_for headers_from",
		},
		{listener("submission: {sendmail: {own_sender: true}}"), `":25"`, "/run/smtp", "listeners[0].submission.sendmail TCP"},
		{listener("tls: offer") + backend, "offer", "offer, logins: [users]", "logins[0] no listener names it"},
		{
			listener("reverse_dns: false") + "\npolicy: {rcpt: [{name: r, if: client.name == '', do: reject}]}",
			"false", "true", "policy.rcpt[0].if always empty",
		},
		{
			listener("tls: offer") + "\npolicy: {rcpt: [{name: r, if: client.certificate != '', do: accept}]}",
			"key: secret", "key: secret, clients: ca.pem", "policy.rcpt[0].if tls.clients",
		},
		{"tls: {allow_server_auth: true}", "true", "true, clients: ca.pem", "tls.allow_server_auth tls.clients"},
		{"policy: {rcpt: [{name: r, do: reject, final: false}]}", ", final: false", "", "policy.rcpt[0].final ends the stage"},
		{"policy: {rcpt: [{name: r, do: hold, final: false}]}", "}]", "}, {name: s, if: client.tls, do: accept}]", "policy.rcpt[0].final is rejected"},
		{"policy: {content: [{name: r, do: reject, copy: a@corp.example}]}", "do: reject, ", "", "policy.content[0].copy not accepted"},
		{clamd, clamd, clamd + rule, "filters[0] no rule reads"},
		{clamd + "\npolicy: {content: [{name: r, if: filters.av.score > 0.0, do: reject}]}", "score > 0.0", `found != ""`, "filters[0] always 0"},
		{"lookups: [{name: t, file: table, subdomains: true}]\npolicy: {rcpt: [{name: r, verdict: lookups.t.get(sender.domain)}]}", "get", "find", "lookups[0].subdomains exact key"},
		{"lookups: [{name: t, ldap: {LDAP, starttls: false, attributes: [mail]}}]", ", starttls: false", ", starttls: true", "lookups[0].ldap.ca without TLS"},
		{"logins: [{name: l, ldap: {LDAP, starttls: false}}]", "starttls: false", "starttls: true", "logins[0].ldap.ca without TLS"},
	})
}

func TestIneffectiveSchedulesAndServices(t *testing.T) {
	checkMistakes(t, []mistake{
		{"retry_limits: {per_message: true, delay_after_cutoff: false}", "per_message: true, ", "", "retry_limits.delay_after_cutoff no effect"},
		{"retry: [{name: r, steps: [F 2h 5m], warn_after: [4h]}]", "2h", "2d", "retry[0].warn_after gives up earlier"},
		{"retry: [{name: r, steps: [F 9d 2d]}]", "2d", "1d", "retry[0].steps[0] every 24 hours"},
		{"dsn: {warn_after: [5d]}", "5d", "1d", "dsn.warn_after gives up earlier"},
		{"dsn: {warn_after: [], warn_if: 'true'}", "[]", "[1h]", "dsn.warn_if is empty"},
		{"freeze: {ignore_bounce_errors_after: 2d}", "}", "}\ndsn: {double_bounce: freeze}", "freeze.ignore_bounce_errors_after double_bounce"},
		{"freeze: {auto_thaw: 9d, timeout_frozen_after: 7d}", "9d", "1d", "freeze.auto_thaw expires first"},
		{"web: {passwords: secret}", "{", `{listen: "127.0.0.1:8443", tls: off, roles: {admin: [ann]}, `, "web.passwords web.listen"},
		{`api: {listen: ":8080", keys: secret, tls: {mode: off, min: "1.3"}}`, `, min: "1.3"`, "", `api.tls.min "off"`},
		{"next_hop_check: {interval: 0s, except: [out]}", "0s", "15m", "next_hop_check.except interval"},
		{"domain_check: {interval: 2h}", "{", "{domains: [corp.example], ", "domain_check.interval domains"},
		{`alerts: {heartbeat: {url: "http://a.example", ca: ca.pem}}`, "http:", "https:", "alerts.heartbeat.ca no TLS"},
		{"alerts: {name: “relay”}", "“relay”", `"relay"`, "alerts.name typographic quotes"},
	})
}

func TestOnlyHarmfulFindingsAreDefects(t *testing.T) {
	dir := newDirectory(t)
	for text, want := range map[string]bool{
		`routers: [SMARTHOST, BANK]`:                                                        true,
		`routers: [SMARTHOST, {name: b, hosts: [b.example], tls: require}]`:                 true,
		`routers: [SMARTHOST, {name: j, journal: a@corp.example}]`:                          true,
		`routers: [SMARTHOST, {name: internet, mx: {}}]`:                                    false,
		`routers: [{name: a, mx: {}}, {name: b, if: client.tls, mx: {}}]`:                   false,
		`routers: [{name: pause, redirect: {data: '":defer: later"'}}, BANK]`:               false,
		`routers: [{name: c, copy: '"a@corp.example"', tls: verify}, SMARTHOST]`:            true,
		`routers: [{name: a, mx: {}, unseen: true}]`:                                        true,
		`retry: [{name: a, steps: [F 4d 1h]}, {name: b, if: rcpt.local == "a", steps: []}]`: false,
		`rewrites: [{name: one, to: '"relay@corp.example"'}]`:                               true,
		`header_edits: [{name: e, match: ['/^X-Mailer$/']}]`:                                true,
		`filters: [{name: av, clamd: /run/clamd}]`:                                          true,
		`transports: [{name: smtp, smtp: {max_rcpt: 500}}]`:                                 false,
		`transports: [{name: spare, smtp: {ip: '4'}}]`:                                      false,
		"routers: [{ISP, tls: try}]\ntransports: [{name: isp, smtp: {tls: {ca: ca.pem}}}]":  false,
	} {
		if got := find(t, dir, text); len(got) != 1 || got[0].IsDefect != want {
			t.Errorf("%s\nFind() = %v, want one finding that is a defect: %t", text, got, want)
		}
	}
}

func TestTurnedOffEntryHasNoDefect(t *testing.T) {
	const scanner = `filters: [{name: virus, clamd: "127.0.0.1:3310"`
	dir := newDirectory(t)
	for text, want := range map[string]bool{
		scanner + `}]`:              true,
		scanner + `, if: "false"}]`: false,
		scanner + "}]\npolicy: {content: [{name: infected, if: 'false', do: reject}]}": false,
		`rewrites: [{name: r, to: '"a@corp.example"'}]`:                                true,
		`rewrites: [{name: r, if: "false", to: '"a@corp.example"'}]`:                   false,
	} {
		if got := find(t, dir, text); slices.ContainsFunc(got, func(x strict.Finding) bool { return x.IsDefect }) != want {
			t.Errorf("%s: got %v, want a defect: %t", text, got, want)
		}
	}
}
