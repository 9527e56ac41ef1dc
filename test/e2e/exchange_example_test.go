package e2e

import (
	"context"
	"crypto/tls"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/go-ldap/ldap/v3"
	"golang.org/x/text/encoding/unicode"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

var runSamba = flag.Bool("samba", false, "test the Exchange example against Samba's domain controller")

// domainPassword is the password of every account in the test domain.
const domainPassword = "Sesame-4-all"

// inPrivateNetwork reports whether the test is running in its own network namespace, where 10.0.0.0/8 and
// 203.0.113.0/24 are local. If not, it runs the test in one.
func inPrivateNetwork(t *testing.T) bool {
	t.Helper()
	const variable = "QUORUMTA_TEST_PRIVATE_NETWORK"
	if os.Getenv(variable) != "" {
		return true
	}
	requireNamespaces(t)
	const script = `ip link set lo up && ip route add local 10.0.0.0/8 dev lo && ip route add local 203.0.113.0/24 dev lo && exec "$@"`
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "/bin/sh", "-c", script, "sh", os.Args[0], "-test.run=^"+t.Name()+"$", "-samba")
	cmd.Env = append(os.Environ(), variable+"=1", "QUORUMTA_BIN="+binary, "CI=true")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return false
}

// startDomainController provisions the domain corp.example and serves it at ldaps://127.0.0.1. It returns the
// server's certificate, and a function that stops the server.
func startDomainController(t *testing.T) (certPEM string, stop func()) {
	t.Helper()
	dir := t.TempDir()
	cert := testenv.SelfSignedCert(t, "dc1.corp.example", "127.0.0.1")
	writeSecret(t, dir+"/dc.pem", string(cert.CertPEM))
	writeSecret(t, dir+"/dc.key", string(cert.KeyPEM))
	writeSecret(t, dir+"/empty.conf", "") // instead of the machine's configuration
	provision := exec.CommandContext(t.Context(), testenv.RequireProgram(t, "samba-ad-provision", "samba-tool"), "domain", "provision",
		"--configfile="+dir+"/empty.conf", "--targetdir="+dir, "--realm=CORP.EXAMPLE", "--domain=CORP", "--host-name=dc1", "--host-ip=127.0.0.1",
		"--server-role=dc", "--dns-backend=NONE", "--adminpass="+domainPassword)
	server := exec.Command(testenv.RequireProgram(t, "samba-ad-dc", "samba"),
		"--foreground", "--debug-stdout", "--model=single", "--configfile="+dir+"/etc/smb.conf")
	for _, option := range []string{
		"server services = ldap", "interfaces = lo", "bind interfaces only = yes", "vfs objects = dfs_samba4 acl_xattr xattr_tdb",
		"tls certfile = DIR/dc.pem", "tls keyfile = DIR/dc.key", "tls cafile = DIR/dc.pem",
		"pid directory = DIR", "ncalrpc dir = DIR/rpc", "winbindd socket directory = DIR/winbind", "log file = DIR/log",
	} {
		option = "--option=" + strings.ReplaceAll(option, "DIR", dir)
		provision.Args, server.Args = append(provision.Args, option), append(server.Args, option)
	}
	if out, err := provision.CombinedOutput(); err != nil {
		t.Fatalf("samba-tool: %v\n%s", err, out)
	}
	server.Stdout, server.Stderr, server.SysProcAttr = t.Output(), t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	stop = func() {
		_ = server.Process.Kill() // it may have been stopped already
		_ = server.Wait()
	}
	t.Cleanup(stop)
	var c *ldap.Conn
	waitFor(t, "the domain controller", func(context.Context) bool {
		var err error
		c, err = ldap.DialURL("ldaps://127.0.0.1", ldap.DialWithTLSConfig(&tls.Config{RootCAs: cert.Pool()}))
		return err == nil
	})
	defer func() { _ = c.Close() }()
	populateDomain(t, c)
	return string(cert.CertPEM), stop
}

// populateDomain adds the relay's account, two users, a disabled user and a distribution group.
func populateDomain(t *testing.T, c *ldap.Conn) {
	t.Helper()
	password, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(`"` + domainPassword + `"`)
	if err == nil {
		err = c.Bind("Administrator@corp.example", domainPassword)
	}
	if err != nil {
		t.Fatal(err)
	}
	const enabled, disabled = "512", "514" // userAccountControl
	for _, e := range []struct {
		name, principal, control string
		addresses                []string
	}{
		{"relay", "relay@corp.example", enabled, nil},
		{
			"ann", "ann@corp.example", enabled, []string{
				"smtp:ann@corp.example", "SMTP:Ann.Lee@corp.example", "SIP:phone@corp.example", "X500:/o=Corp/ou=First Group/cn=Recipients/cn=ann",
			},
		},
		{"bstone", "bob.stone@corp.example", enabled, []string{"SMTP:bob@corp.example"}},
		{"eve", "eve@corp.example", disabled, []string{"SMTP:eve@corp.example"}},
		{"sales", "", "", []string{"SMTP:sales@corp.example", "smtp:orders@corp.example"}},
	} {
		add := ldap.NewAddRequest("cn="+e.name+",cn=Users,dc=corp,dc=example", nil)
		add.Attribute("sAMAccountName", []string{e.name})
		if e.principal == "" {
			add.Attribute("objectClass", []string{"group"})
		} else {
			add.Attribute("objectClass", []string{"user"})
			add.Attribute("userPrincipalName", []string{e.principal})
			add.Attribute("userAccountControl", []string{e.control})
			add.Attribute("unicodePwd", []string{password})
		}
		if e.addresses != nil {
			add.Attribute("proxyAddresses", e.addresses)
		}
		if err := c.Add(add); err != nil {
			t.Fatalf("add %s: %v", e.name, err)
		}
	}
}

// exchangeAdditions are the variants that docs/from-exchange.md describes: a login without a search account, and a
// redirect to the primary address.
var exchangeAdditions = strings.NewReplacer(
	"\nlisteners:\n", "\nlisteners:\n  - {name: direct, address: \":588\", tls: require, logins: [direct]}\n",
	"\nlogins:\n", "\nlogins:\n  - {name: direct, ldap: {servers: [\"ldaps://127.0.0.1\"], ca: ad-ca.pem, dn: \"%u@corp.example\"}}\n",
	"\nrouters:\n", "\nrouters:\n  - {name: primary, if: rcpt.domain in lists.accepted_domains, redirect: {lookups: [recipients]}}\n",
)

// exchangeCase is a message to the Exchange example. It is either rejected with code, or delivered to one address.
type exchangeCase struct {
	port string
	clientMail
	code      int
	delivered string
}

func exchangeCases() map[string]exchangeCase {
	const outside = "x@else.example"
	device := func(address, to string) clientMail {
		return clientMail{address: address, from: "scanner@corp.example", to: to}
	}
	user := func(login, from string) clientMail {
		return clientMail{address: "203.0.113.9", tls: true, login: login, password: domainPassword, from: from, to: outside}
	}
	wrongPassword := user("ann@corp.example", "ann@corp.example")
	wrongPassword.password = "wrong"
	return map[string]exchangeCase{
		"relay network":        {"25", device("10.20.0.9", outside), 0, outside},
		"internal, outward":    {"25", device("10.1.0.9", outside), 550, ""},
		"stranger":             {"25", device("203.0.113.9", "bob@corp.example"), 550, ""},
		"primary address":      {"25", device("10.1.0.9", "bob@corp.example"), 0, "bob@corp.example"},
		"secondary address":    {"25", device("10.1.0.9", "ANN@corp.example"), 0, "Ann.Lee@corp.example"},
		"extension":            {"25", device("10.1.0.9", "bob+news@corp.example"), 0, "bob+news@corp.example"},
		"group":                {"25", device("10.1.0.9", "orders@corp.example"), 0, "sales@corp.example"},
		"unknown recipient":    {"25", device("10.20.0.9", "nobody@corp.example"), 550, ""},
		"SIP address":          {"25", device("10.20.0.9", "phone@corp.example"), 550, ""},
		"wildcard recipient":   {"25", device("10.20.0.9", "*@corp.example"), 550, ""},
		"principal name":       {"587", user("Bob.Stone@corp.example", "bob@corp.example"), 0, outside},
		"account name":         {"587", user("bstone", "bob@corp.example"), 0, outside},
		"Windows domain":       {"587", user(`CORP\bstone`, "bob@corp.example"), 0, outside},
		"secondary sender":     {"587", user("ann@corp.example", "ann@corp.example"), 0, outside},
		"foreign sender":       {"587", user("ann@corp.example", "bob@corp.example"), 553, ""},
		"other Windows domain": {"587", user(`ELSE\ann`, "ann@corp.example"), 535, ""},
		"disabled account":     {"587", user("eve@corp.example", "eve@corp.example"), 535, ""},
		"unknown account":      {"587", user("nobody@corp.example", "ann@corp.example"), 535, ""},
		"wildcard account":     {"587", user("an*", "ann@corp.example"), 535, ""},
		"wrong password":       {"587", wrongPassword, 535, ""},
		"direct":               {"588", user("ann@corp.example", "ann@corp.example"), 0, outside},
		"direct, bare name":    {"588", user("ann", "ann@corp.example"), 0, outside},
		"direct, disabled":     {"588", user("eve", "eve@corp.example"), 535, ""},
		"direct, wrong":        {"588", wrongPassword, 535, ""},
		"direct, another form": {"588", user(`CORP\ann`, "ann@corp.example"), 535, ""},
	}
}

// The Exchange example checks logins and recipients at a real domain controller, and delivers to a server that
// requires the connector's certificate.
func TestExchangeExample(t *testing.T) {
	if !*runSamba {
		t.Skip("provisions a domain; run make active-directory")
	}
	if !inPrivateNetwork(t) {
		return
	}
	domainCA, stopDomainController := startDomainController(t)
	cert := testenv.SelfSignedCert(t, "relay.corp.example", "127.0.0.1")
	hopCert := testenv.SelfSignedCert(t, "mail.protection.outlook.com", "127.0.0.1")
	hop := &smtptest.NextHop{TLS: hopCert.Config()}
	hop.TLS.ClientAuth = tls.RequireAndVerifyClientCert
	hop.TLS.ClientCAs = cert.Pool()
	next := hop.Start(t)
	files := map[string]string{
		"ad-ca.pem": domainCA, "ad.password": domainPassword + "\n",
		"connector.pem": string(cert.CertPEM), "connector.key": string(cert.KeyPEM), "microsoft.pem": string(hopCert.CertPEM),
	}
	c := exampleNode(t, "exchange", files, func(config string) string {
		config = strings.NewReplacer("dc1.corp.example", "127.0.0.2", "dc2.corp.example", "127.0.0.1").Replace(config) // the first is down
		config = replaceOnce(t, config, "smtp: {tls: {", "smtp: {tls: {ca: microsoft.pem, ")
		return exchangeAdditions.Replace(replaceOnce(t, config, "corp-example.mail.protection.outlook.com", `"`+next+`"`))
	})
	for name, x := range exchangeCases() {
		if code := x.send(t, "127.0.0.1:"+x.port, name); code != x.code {
			t.Errorf("%s: reply code = %d, want %d", name, code, x.code)
		}
	}
	waitEmpty(t, c)
	for name, x := range exchangeCases() {
		got := hop.WithSubject(name)
		if x.code != 0 && len(got) > 0 || x.code == 0 && (len(got) != 1 || !got[0].TLS || !slices.Equal(got[0].To, []string{x.delivered})) {
			t.Errorf("%s: arrived as %+v, want the recipient %q", name, got, x.delivered)
		}
	}
	out := must(t, "clients", "--listener", "client", "--config", c.Nodes[0].Config)
	logins := strings.Count(out, " bob.stone@corp.example ")
	applications := strings.Count(out, " login:bob.stone@corp.example ")
	if logins != 1 || applications != 1 || strings.Contains(out, "bstone") {
		t.Errorf("want all of a user's logins to count as the user principal name:\n%s", out)
	}

	stopDomainController()
	login, recipient := exchangeCases()["principal name"], exchangeCases()["primary address"]
	recipient.to = "uncached@corp.example"
	if a, b := login.send(t, "127.0.0.1:587", "down"), recipient.send(t, "127.0.0.1:25", "down"); a != 454 || b != 451 {
		t.Errorf("without a domain controller, a login gets %d and a recipient %d, want 454 and 451", a, b)
	}
}

// The example is valid. This runs without Samba.
func TestExchangeExamplePassesCheck(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t, "runs the program")
	dir := filepath.Join(t.TempDir(), "etc")
	must(t, "init", "--dir", dir, "--nodes", "1")
	text, err := os.ReadFile("../../deploy/examples/exchange/quorumta.yaml")
	if err != nil {
		t.Fatal(err)
	}
	cert := testenv.SelfSignedCert(t, "relay.corp.example", "127.0.0.1")
	for name, text := range map[string]string{
		"quorumta.yaml": replaceOnce(t, string(text), "user: quorumta\n", "data: data\n"),
		"ad-ca.pem":     string(cert.CertPEM), "ad.password": "x\n", "connector.pem": string(cert.CertPEM), "connector.key": string(cert.KeyPEM),
	} {
		writeSecret(t, filepath.Join(dir, name), text)
	}
	checkHasNoWarnings(t, filepath.Join(dir, "quorumta.yaml"))
}
