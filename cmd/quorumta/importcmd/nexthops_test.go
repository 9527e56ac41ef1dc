package importcmd

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/migrate"
)

// hopKind is a next hop with its own security. It is NAME.hop.example, to which NAME.alias.example leads through
// two CNAME records.
type hopKind struct {
	name string
	// zones lists the zones, "hop" and "alias", whose name its certificate has. Without any, it lacks TLS.
	zones                 string
	untrusted, needsLogin bool
}

var hopKinds = []hopKind{
	{name: "plain"},
	{name: "good", zones: "hop alias"},
	{name: "untrusted", zones: "hop alias", untrusted: true},
	{name: "canonical", zones: "hop"},
	{name: "written", zones: "alias"},
	{name: "login", zones: "hop alias", needsLogin: true},
	{name: "login-plain", needsLogin: true},
	{name: "login-untrusted", zones: "hop alias", untrusted: true, needsLogin: true},
}

// hopAddress returns the address of hopKinds[i].
func hopAddress(i int) net.IP { return net.IPv4(203, 0, 113, byte(20+i)) }

// hopSecurity is what a next hop offers and requires.
type hopSecurity struct {
	tls        *tls.Config
	needsLogin bool
}

// hopCA is the file, within the namespaces, of the CA that the configurations trust.
const hopCA = "/mnt/ca.pem"

// secureHops writes hopCA, and returns the security of hopKinds by address.
func secureHops(t *testing.T) map[string]hopSecurity {
	trusted := testenv.NewCA(t)
	caFile, _ := trusted.Files(t)
	runScript(t, "install -m 644 "+caFile+" "+hopCA)
	all := map[string]hopSecurity{}
	for i, kind := range hopKinds {
		s := hopSecurity{needsLogin: kind.needsLogin}
		var names []string
		for zone := range strings.FieldsSeq(kind.zones) {
			names = append(names, kind.name+"."+zone+".example")
		}
		ca := trusted
		if kind.untrusted {
			ca = testenv.NewCert(t, testenv.CertSpec{CommonName: "untrusted CA", CA: true})
		}
		if names != nil {
			s.tls = testenv.NewCert(t, testenv.CertSpec{CommonName: kind.name, Names: names, Issuer: ca}).Config()
		}
		all[hopAddress(i).String()+":25"] = s
	}
	return all
}

// hopHosts returns both names of every next hop.
func hopHosts() (hosts []string) {
	for _, kind := range hopKinds {
		hosts = append(hosts, kind.name+".hop.example", kind.name+".alias.example")
	}
	return hosts
}

// perHost repeats a line for each of hopHosts that contains part. HOST stands for the host, and ID for the same as
// one label.
func perHost(part, line string) (text string) {
	for _, host := range hopHosts() {
		if strings.Contains(host, part) {
			text += strings.NewReplacer("HOST", host, "ID", strings.ReplaceAll(host, ".", "-")).Replace(line) + "\n"
		}
	}
	return text
}

// hopScenario is a configuration that sends the mail for ID.POLICY.example to that host with that policy.
type hopScenario struct {
	generated
	policies []string
	// deferrals maps a part of a recipient to the report entry that permits the node to defer its mail.
	deferrals map[string]string
}

func TestNextHopSecurityAsInPostfix(t *testing.T) {
	testenv.RequireProgram(t, "postfix", "postconf")
	testenv.RequireUser(t, "postfix", "postfix")
	if modules, _ := filepath.Glob("/usr/lib/*/sasl2/libplain.so"); modules == nil {
		testenv.SkipMissing(t, "needs the Debian package libsasl2-modules")
	}
	files := map[string]string{
		"main.cf": `compatibility_level = 3.6
myhostname = relay.corp.example
mynetworks = 127.0.0.0/8
inet_protocols = ipv4
alias_maps =
default_transport = discard
transport_maps = texthash:@/transport
smtp_tls_CAfile = ` + hopCA + `
smtp_tls_security_level = may
smtp_sasl_auth_enable = yes
smtp_sasl_security_options = noanonymous
smtp_sasl_password_maps = texthash:@/passwords
`,
		"master.cf": "smtp inet n - n - - smtpd\ntlsmgr unix - - n - 1 tlsmgr\n",
		"passwords": perHost("login", "[HOST] ID:sesame") + perHost("login", "HOST mx-ID:sesame"),
		"policy":    perHost("alias", "[HOST] verify") + perHost("hop", "[HOST] encrypt"),
	}
	services := map[string]string{
		"table":       "smtp_tls_policy_maps=texthash:@/policy",
		"noplaintext": "smtp_sasl_security_options=noplaintext -o smtp_sasl_tls_security_options=noanonymous",
	}
	for _, level := range []string{"none", "may", "encrypt", "verify", "secure"} {
		services[level] = "smtp_tls_security_level=" + level
	}
	policies := slices.Sorted(maps.Keys(services))
	for _, name := range policies {
		files["master.cf"] += name + " unix - - n - 2 smtp -o " + services[name] + "\n"
		files["transport"] += perHost("", "ID."+name+".example "+name+":[HOST]")
	}
	files["transport"] += perHost("", "ID.mx.example verify:HOST")
	compareNextHops(t, runningPostfix, hopScenario{files: files, policies: append(policies, "mx")})
}

func TestNextHopSecurityAsInExim(t *testing.T) {
	testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	testenv.RequireUser(t, "exim4-base", "Debian-exim")
	options := map[string]string{
		"try":     "hosts_try_auth = *",
		"require": "hosts_require_tls = *\nhosts_require_auth = login.hop.example : login-untrusted.alias.example",
		"verify":  "hosts_try_auth = *\nhosts_require_tls = *\ntls_verify_hosts = *",
		"pattern": "hosts_try_auth = *.hop.example\nhosts_require_tls = *.hop.example",
	}
	const leak = "can send the credentials" // as hosts_try_auth = * does
	policies := slices.Sorted(maps.Keys(options))
	routers := "table:\ndriver = manualroute\nroute_data = ${lookup{$domain}lsearch{@/routes}}\ntransport = try\n"
	transports := "" // Exim would reuse a connection that it has verified under another name
	for _, name := range policies {
		routers += fmt.Sprintf("%s:\ndriver = manualroute\ntransport = %[1]s\nroute_list = %sunused.example 10.0.0.1\n",
			name, perHost("", "ID."+name+`.example HOST ; \`))
		transports += name + ":\ndriver = smtp\nconnection_max_messages = 1\ntls_verify_certificates = " + hopCA + "\n" + options[name] + "\n"
	}
	compareNextHops(t, runningExim, hopScenario{policies: append(policies, "table"), defect: leak, files: map[string]string{
		"exim.conf": "acl_smtp_rcpt = rcpt\nbegin acl\nrcpt:\naccept hosts = 127.0.0.1\nbegin routers\n" +
			routers + "rest:\ndriver = redirect\ndata = :blackhole:\n" +
			"begin transports\n" + transports + "begin retry\n* * F,4d,1h\nbegin authenticators\nplain:\ndriver = plaintext\npublic_name = PLAIN\n" +
			"client_send = ^${lookup{$host}nwildlsearch{@/users}}^sesame\n",
		"routes": perHost("", "ID.table.example: HOST"),
		"users":  perHost("hop", "HOST: ID"),
	}})
}

func TestNextHopSecurityAsInSendmail(t *testing.T) { compareSendmailHops(t, "[HOST]") }

func TestNextHopSecurityAsInSendmailByMX(t *testing.T) { compareSendmailHops(t, "HOST") }

// compareSendmailHops compares next hops that the mailertable has in the given form.
func compareSendmailHops(t *testing.T, form string) {
	testenv.RequireProgram(t, "sendmail-bin", sendmailPrograms+"sendmail")
	testenv.RequireProgram(t, "m4", "m4")
	if modules, _ := filepath.Glob("/usr/lib/*/sasl2/libplain.so"); modules == nil {
		testenv.SkipMissing(t, "needs the Debian package libsasl2-modules")
	}
	compareNextHops(t, runningSendmail, hopScenario{
		policies:  []string{"host"},
		deferrals: map[string]string{"login-plain": "does not offer both TLS and AUTH"},
		prepare:   prepareSendmail, files: map[string]string{
			"sendmail.mc": "include(`/usr/share/sendmail/cf/m4/cf.m4')dnl\ndefine(`MAIL_SETTINGS_DIR', `@/')dnl\nOSTYPE(`linux')dnl\n" +
				"FEATURE(`mailertable')dnl\nFEATURE(`access_db')dnl\nMAILER(`smtp')dnl\n",
			"mailertable": perHost("", "ID.host.example esmtp:"+form),
			"access":      strings.ReplaceAll(perHost("login", `AuthInfo:HOST "U:ID" "P:sesame" "M:PLAIN"`), "login.alias", "unused"),
			"aliases":     "", "virtusertable": "", "genericstable": "",
		},
	})
}

// compareNextHops sends a message to every next hop under every policy, through the old program and through a node.
// Both must deliver the same messages, with the same encryption and login.
func compareNextHops(t *testing.T, old oldProgram, s hopScenario) {
	testenv.SkipIfShort(t, "starts "+old.name)
	testenv.RequireRoot(t, "creates network and mount namespaces")
	binary := testenv.Binary(t)
	if os.Getenv(isolatedVariable) == "" {
		t.Parallel() // each has its own namespaces
	}
	isolated(t, func() {
		runScript(t, farMachine)
		in := startInternet(t, secureHops(t))
		dir := writeGenerated(t, s.generated)
		t.Chdir(dir)
		runScript(t, `"$QUORUMTA_BIN" init --dir trial --nodes 1`)
		m := importGenerated(t, old.name, filepath.Join(dir, old.main), filepath.Join(dir, "trial/n1/quorumta.yaml"), s.defect)
		var probes []migrate.Probe
		for _, policy := range s.policies {
			for to := range strings.FieldsSeq(perHost("", "ann@ID."+policy+".example")) {
				probes = append(probes, migrate.Probe{
					Listener: ":25", Client: netip.MustParseAddr("127.0.0.1"), Name: "localhost",
					Helo: "pc.corp.example", Sender: "ben@corp.example", Recipient: to,
				})
			}
		}
		s.agreeing(t, m, m.compare(t, probes[:4]))
		before := deliverAll(t, in, probes, old.serve, func() { runScript(t, old.drain) })
		after := deliverAll(t, in, probes, `exec "$QUORUMTA_BIN" serve --config `+m.config, func() { awaitIdleNode(t, m.config) })
		for i, p := range probes {
			excused := false
			for part, entry := range s.deferrals {
				excused = excused || (strings.Contains(p.Recipient, part) && reports(m.report, entry))
			}
			if before[i] != after[i] && !(excused && after[i] == "") {
				t.Errorf("%s: %s delivers %q, the node %q", p.Recipient, old.name, before[i], after[i])
			}
		}
		if !strings.Contains(strings.Join(before, "\n"), " tls login=") {
			t.Errorf("%s has not logged in over TLS, so that was not compared", old.name)
		}
	}, "QUORUMTA_BIN="+binary)
}

// deliverAll sends the probes through a server. It returns the next hop, encryption and login of each, or "" for
// one that has not arrived.
func deliverAll(t *testing.T, in *internet, probes []migrate.Probe, script string, drain func()) []string {
	defer startServer(t, script)()
	for i, p := range probes {
		if class := send(t, p, i); class != 2 {
			t.Errorf("%v: the reply is %dxx", p, class)
		}
	}
	drain()
	arrivals := in.take()
	hops := make([]string, len(probes))
	for i, p := range probes {
		for _, arrival := range arrivals[strconv.Itoa(i)] {
			if hop, _, ok := strings.Cut(arrival, " <"+p.Sender+"> to "); ok {
				hops[i] += hop
			}
		}
	}
	return hops
}
