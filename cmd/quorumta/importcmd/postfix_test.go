package importcmd

import (
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/testenv"
	"quorumta/migrate"
)

// Generated configurations give the same answers before and after the import.
func TestImportAgreesWithRealPostfix(t *testing.T) {
	testenv.RequireRoot(t, "Postfix runs its parts as users of their own")
	testenv.RequireProgram(t, "postfix", "postconf")
	testenv.RequireUser(t, "postfix", "postfix")
	runDifferential(t, "postfix", "main.cf", generatePostfix)
}

// postfixGenerator composes a Postfix configuration.
type postfixGenerator struct {
	*rand.Rand
	generated
	main   map[string]string
	master string
}

// pick returns one of the choices.
func (g *postfixGenerator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

// subset returns between one and three of the choices, in random order.
func (g *postfixGenerator) subset(choices ...string) []string {
	g.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
	return choices[:1+g.IntN(min(3, len(choices)))]
}

// maybe sets a parameter to one of the values, in one of n configurations.
func (g *postfixGenerator) maybe(n int, name string, values ...string) {
	if g.IntN(n) == 0 {
		g.main[name] = g.pick(values...)
	}
}

// table returns a file or inline table with some of the entries.
func (g *postfixGenerator) table(name string, entries ...string) string {
	entries = g.subset(entries...)
	if g.IntN(4) > 0 {
		return g.file("texthash", name, entries...)
	}
	for i, e := range entries {
		entries[i] = "{" + strings.Replace(e, " ", " = ", 1) + "}"
	}
	return "inline:{" + strings.Join(entries, ", ") + "}"
}

// file adds a file with the given lines, and returns a table of the given type for it.
func (g *postfixGenerator) file(kind, name string, lines ...string) string {
	g.files[name] = strings.Join(lines, "\n") + "\n"
	return strings.TrimPrefix(kind+":@/"+name, ":")
}

// generatePostfix returns a configuration made of common constructs. Apart from a few reported
// differences, all of them must convert exactly.
func generatePostfix(r *rand.Rand) generated {
	g := &postfixGenerator{Rand: r, files: map[string]string{}, main: map[string]string{"myhostname": "mx.corp.example", "append_dot_mydomain": "no"}}
	g.master = "smtp inet n - n - - smtpd\nslow unix - - n - 1 smtp\n"
	g.addDomains()
	g.addRestrictions()
	g.addRewriting()
	g.addRouting()
	g.addHeaderChanges()
	g.excuses = append(g.excuses,
		excuse{"^postmaster@", func(p probeResult) bool { return p.Recipient == "postmaster@mx.corp.example" }},
		excuse{"also matches user\\+detail", func(p probeResult) bool { return strings.Contains(p.Sender+p.Recipient, "+") }},
		excuse{"never change the null sender", func(p probeResult) bool { return p.Sender == "" && p.before.Sender != "" }},
		excuse{"^REDIRECT", func(p probeResult) bool {
			// Postfix bypasses the content filter, so the target may end up deferred, bounced or discarded.
			redirected := strings.Contains(p.before.String(), "trap@") || goesToContentFilter(p)
			return p.outcome == migrate.RouteDiffers && redirected && strings.Contains(p.after.String(), "trap@")
		}},
		excuse{"^DEFER_IF_PERMIT", func(p probeResult) bool {
			return strings.HasPrefix(p.before.Reply, "450 4.7.1") && strings.HasPrefix(p.decidedBy, "rule unknown")
		}},
		excuse{"^content filter", func(p probeResult) bool {
			return p.outcome == migrate.RouteDiffers && goesToContentFilter(p)
		}})
	g.defect = openRelayPattern // the restrictions are combined at random
	g.files["master.cf"] = g.master
	for _, name := range slices.Sorted(maps.Keys(g.main)) {
		g.files["main.cf"] += name + " = " + g.main[name] + "\n"
	}
	return g.generated
}

// goesToContentFilter reports whether the imported configuration sends a probe to a content filter. A filter whose
// transport has its own settings gets its own router.
func goesToContentFilter(p probeResult) bool {
	return p.decidedBy == "router access_filter" || p.decidedBy == "router access_filter_slow"
}

// addDomains sets the trusted networks and the address classes.
func (g *postfixGenerator) addDomains() {
	g.maybe(1, "compatibility_level", "1", "2", "3.6", "3.6")
	g.maybe(2, "myorigin", "$mydomain", "$myhostname", "Corp.Example")
	g.maybe(2, "recipient_delimiter", "+")
	g.maybe(6, "parent_domain_matches_subdomains", "", "smtpd_access_maps", "relay_domains transport_maps")
	g.maybe(1, "mynetworks", "127.0.0.0/8", "127.0.0.0/8, 10.1.0.0/16 [2001:db8::]/64", "!10.1.2.0/24 10.0.0.0/8 127.0.0.1",
		"127.0.0.0/8 "+g.file("cidr", "trusted", "10.4.0.0/22 OK"), g.file("", "networks", "127.0.0.0/8, 10.5.0.0/24", "10.6.0.1"))
	g.maybe(1, "mydestination", "", "$myhostname, localhost", "$myhostname $mydomain", g.file("", "local", "mx.corp.example", "corp.example"))
	g.main["alias_maps"] = g.file("texthash",
		"aliases", append(g.subset("sales ann@far.example, root", "news daemon", "old ben@branch.example", "trash /dev/null"), "postmaster root")...)
	g.maybe(2, "relay_domains", "branch.example", "branch.example, .shop.example corp.example", "!sub.branch.example branch.example",
		g.table("relays", "branch.example OK", "shop.example OK"))
	g.maybe(3, "relay_recipient_maps", g.table("recipients", "ben@branch.example x", "@shop.example x", "cat@corp.example x"))
	g.maybe(3, "virtual_alias_domains", "alias.example", "alias.example corp.example")
	if g.IntN(3) == 0 {
		g.main["virtual_mailbox_domains"] = g.pick("boxes.example", "boxes.example, branch.example")
		g.main["virtual_transport"] = g.pick("lmtp:unix:private/dovecot-lmtp", "lmtp:inet:10.0.0.24:24", "smtp:[10.0.0.25]")
		g.maybe(2, "virtual_mailbox_maps", g.table("boxes", "dan@boxes.example dan/", "eve@boxes.example eve/", "@branch.example all/"))
	}
}

// addRestrictions sets the restriction lists, and may add a second listener.
func (g *postfixGenerator) addRestrictions() {
	action := func() string {
		return g.pick("OK", "REJECT", "reject go away", "450 later", "DUNNO", "HOLD", "DISCARD", "DEFER_IF_PERMIT",
			"550 5.7.1 no", "inside_only", "permit_mynetworks, reject", "REDIRECT trap@far.example")
	}
	g.main["smtpd_restriction_classes"], g.main["inside_only"] = "inside_only", "permit_mynetworks, defer"
	checks := []string{
		"check_client_access " +
			g.table("clients", "10.7.1 "+action(), "203.0.113.9 "+action(), "bad.example "+action(), ".dotted.example "+action(), "unknown "+action()),
		"check_client_access " + g.file("cidr", "clients.cidr", "10.8.1.0/24 "+action(), "10.8.0.0/16 "+action()),
		"check_client_access " + g.file("regexp", "clients.re", `/^unknown$/ `+action(), `/\.dsl\.example$/ `+action()),
		"check_helo_access " + g.table("helos", "corp.example "+action(), "workstation "+action()),
		"check_sender_access " + g.table("senders", "spam.example "+action(), "joe@far.example "+action(), "promo@ "+action(), "<> "+action()),
		"check_recipient_access " + g.table("rcpts", "ben@branch.example "+action(), "far.example "+action(), "root@ "+action()),
		"check_recipient_access " + g.file("pcre", "rcpts.re", `/^noreply@/ `+action(), `/@shop\.example$/ `+action()),
		"permit_mynetworks", "PERMIT_MYNETWORKS", "permit_sasl_authenticated", "reject_non_fqdn_helo_hostname", "reject_invalid_helo_hostname",
		"reject_non_fqdn_sender", "reject_unknown_client_hostname", "warn_if_reject reject_non_fqdn_helo_hostname",
		"reject_unlisted_recipient", "permit_auth_destination",
	}
	for _, list := range []string{"client", "helo", "sender", "recipient"} {
		g.maybe(2, "smtpd_"+list+"_restrictions", strings.Join(g.subset(checks...), ", "))
	}
	g.maybe(2, "smtpd_relay_restrictions", "permit_mynetworks, reject_unauth_destination", "permit_mynetworks permit_auth_destination Reject",
		checks[1]+" permit_mynetworks defer_unauth_destination")
	if g.IntN(3) == 0 {
		g.files["mx.pem"], g.files["mx.key"] = "", ""
		maps.Copy(g.main, map[string]string{
			"smtpd_sasl_auth_enable": "yes", "smtpd_sasl_type": "dovecot", "smtpd_tls_security_level": "may",
			"smtpd_tls_cert_file": "@/mx.pem", "smtpd_tls_key_file": "@/mx.key",
		})
		g.master += "submission inet n - n - - smtpd\n  -o smtpd_client_restrictions=" +
			g.pick("permit_sasl_authenticated,reject", "reject_sender_login_mismatch") + "\n"
		g.main["smtpd_sender_login_maps"] = g.table("owners", "ben@branch.example ben@branch.example", "@corp.example ann@far.example, news@mx.corp.example")
	}
	g.maybe(8, "unknown_local_recipient_reject_code", "450")
	if g.IntN(3) == 0 {
		g.master += "2525 inet n - n - - smtpd\n  -o " +
			g.pick("smtpd_relay_restrictions=permit_mynetworks,reject", "mynetworks=10.9.0.0/24",
				"smtpd_client_restrictions=", "{ smtpd_sender_restrictions = inside_only }") + "\n"
	}
}

// addRewriting sets the tables that change or add addresses.
func (g *postfixGenerator) addRewriting() {
	g.maybe(2, "virtual_alias_maps", g.table("virtual", "info@alias.example ann@far.example, ben@branch.example",
		"@alias.example cat@corp.example", "cat@corp.example cat@hub.corp.example",
		"ben@branch.example ben@branch.example, root", "abuse root@far.example", "@shop.example @branch.example", "alias.example anything"),
		g.file("regexp", "virtual.re", `/^(.*)@alias\.example$/ $1@far.example`))
	g.maybe(4, "canonical_maps",
		g.table("canonical", "joe@far.example joseph@far.example", "@old.example @corp.example", "joseph@far.example j@branch.example"))
	g.maybe(4, "sender_canonical_maps", g.table("from", "root noreply@corp.example", "ann@far.example ann"), "static:noreply@corp.example")
	g.maybe(5, "recipient_canonical_maps", g.table("to", "ben@branch.example benjamin@branch.example", "gone@far.example root"))
	g.maybe(5, "masquerade_domains", "corp.example", "!sub.corp.example corp.example", "hub.corp.example corp.example")
	g.maybe(4, "masquerade_exceptions", "root")
	g.maybe(4, "masquerade_classes", "envelope_sender, envelope_recipient")
	g.maybe(6, "always_bcc", "vault", "vault@archive.example")
	g.maybe(6, "sender_bcc_maps", g.table("sent", "@corp.example sent@archive.example", "joe@far.example boss"))
	g.maybe(6, "recipient_bcc_maps", g.table("received", "ben@branch.example copy@archive.example", "@far.example audit"))
	g.maybe(8, "relocated_maps", g.table("relocated", "left@corp.example left@far.example", "left@branch.example the other office"))
}

// addHeaderChanges sets what changes headers, and the addresses of outbound mail.
func (g *postfixGenerator) addHeaderChanges() {
	checks := func(name string) string {
		return g.file(g.pick("regexp", "pcre"), name,
			g.subset(`/^Subject: (.*)/ REPLACE Subject: [corp] $1`, `/^X-Internal/ IGNORE`,
				`/^X-Internal-Id: 7/ DUNNO`, `/^From:.*@far\.example/ PREPEND X-External: yes`,
				`/^From: (.*)@corp\.example/ REPLACE From: ${1}@public.example`, "if /^X-/\n!/^X-Mailer/ IGNORE\nendif",
				`/^to: (.*)/i PREPEND X-Never: $1`, `/^(Cc|Reply-To):/ IGNORE`)...)
	}
	g.maybe(3, "header_checks", checks("headers"))
	g.maybe(3, "smtp_header_checks", checks("outbound"))
	g.maybe(3, "smtp_generic_maps", g.table("generic", "@mx.corp.example @public.example",
		"ben@branch.example ben@public.example", "joe@far.example joe", "@corp.example office@public.example"))
	g.maybe(4, "local_header_rewrite_clients", "static:all", "permit_mynetworks", "", "permit_inet_interfaces, permit_mynetworks")
	g.maybe(8, "message_drop_headers", "", "bcc, x-mailer")
}

// addRouting sets the next hops.
func (g *postfixGenerator) addRouting() {
	hop := func() string {
		return g.pick("smtp:[10.0.0.5]", "smtp:hub.example:2525", "relay:[gw.example]:587", "slow:", "slow:[10.0.0.6]:26",
			"smtp:10.0.0.7", "error:5.1.1 closed", "discard:", "retry:busy", ":", "lmtp:inet:10.0.0.24:24", "local:")
	}
	g.maybe(2, "relayhost", "[smtp.isp.example]:587", "isp.example", "[10.0.0.9]", "10.0.0.9:2525", "[smtp.isp.example]:submission")
	g.maybe(2, "transport_maps", g.table("transport", "branch.example "+hop(),
		".branch.example "+hop(), "ann@far.example "+hop(), "corp.example "+hop(), "* "+hop()),
		g.file("regexp", "transport.re", `/@far\.example$/ `+hop()))
	g.maybe(6, "relay_transport", "smtp:[10.0.0.11]", "slow")
	g.maybe(8, "default_transport", "smtp:[10.0.0.12]:2525", "slow", "error:no outside mail")
	g.maybe(5, "sender_dependent_relayhost_maps",
		g.table("relayhosts", "@corp.example [10.0.0.13]:587", "joe@far.example other.example", "ann@corp.example DUNNO"))
	g.maybe(8, "sender_dependent_default_transport_maps",
		g.table("by-sender", "@shop.example smtp:[10.0.0.14]", "joe@far.example slow:[10.0.0.15]", "ann@corp.example slow:"))
	g.maybe(8, "mailbox_transport", "lmtp:unix:private/dovecot-lmtp")
	g.maybe(10, "content_filter", "slow:[10.0.0.16]:10024")
}

// Without logs, the command asks the installed Postfix. It finds no difference after the import, finds an edit,
// and does not count a probe that depends on a policy service as a match.
func TestCompareAsksInstalledPostfix(t *testing.T) {
	testenv.SkipIfShort(t, "it starts Postfix")
	testenv.RequireRoot(t, "Postfix runs its parts as users of their own")
	testenv.RequireProgram(t, "postfix", "postconf")
	dir := writeGenerated(t, generated{files: map[string]string{
		"main.cf": "compatibility_level = 3.6\nmyhostname = mx.corp.example\nmydestination =\nalias_maps =\nmynetworks = 127.0.0.0/8 10.1.0.0/16\nrelayhost = [hub.example]\n",
		"ca.pem":  "", "n1.pem": "", "n1.key": "",
	}})
	path := filepath.Join(dir, "new.yaml")
	if err := (&postfixCmd{Main: filepath.Join(dir, "main.cf"), Out: path}).Run(cli.Streams{Out: io.Discard, Err: io.Discard}, passesCheck); err != nil {
		t.Fatal(err)
	}
	compare := func(wantErr error, want string) {
		t.Helper()
		var out strings.Builder
		if err := (&compareCmd{Config: path}).Run(t.Context(), cli.Streams{Out: &out, Err: &out}); !errors.Is(err, wantErr) ||
			!strings.Contains(out.String(), want) {
			t.Errorf("Run() = %v, want %v and %q in:\n%s", err, wantErr, want, &out)
		}
	}
	compare(nil, "would get the same result")
	edit(t, path, "10.1.0.0/16", "10.0.0.0/14")
	compare(exitDiffers, "client.unrelated.example[10.2.0.0]")
	edit(t, path, "10.0.0.0/14", "10.1.0.0/16", "routers:",
		"header_edits: [{name: tag, match: ['/^Subject:/'], do: replace, text: 'Subject: other'}]\nrouters:")
	compare(exitDiffers, "sent with Subject: probe by the old relay, sent with Subject: other now")
	edit(t, path, "  rcpt:\n", "  rcpt:\n    - {name: ask, verdict: 'policy_service(\"127.0.0.1:9\")'}\n")
	compare(exitDiffers, "could not be compared: the result depends on policy services")
}

// If smtpd cannot start, the comparison ends with Postfix's reason.
func TestCompareReportsFatalPostfixError(t *testing.T) {
	testenv.RequireRoot(t, "Postfix runs its parts as users of their own")
	testenv.RequireProgram(t, "postfix", "postconf")
	dir := writeGenerated(t, generated{files: map[string]string{"main.cf": "myhostname = mx.corp.example\nalias_maps =\nsmtpd_relay_restrictions = permit\n"}})
	old, err := openServer("postfix", filepath.Join(dir, "main.cf"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := old.Query(t.Context(), old.Subjects().Probes()); err == nil || !strings.Contains(err.Error(), "smtpd_relay_restrictions") {
		t.Errorf("Query() = %v, want an error about smtpd_relay_restrictions", err)
	}
}
