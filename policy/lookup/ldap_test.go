package lookup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"

	"quorumta/internal/testenv"
)

// directory is a slapd started for one test.
type directory struct {
	t                     *testing.T
	dir                   string
	clear, secure, socket string
	roots                 *x509.CertPool
	server                *exec.Cmd
}

const (
	suffix = "dc=corp,dc=example"
	admin  = "cn=admin," + suffix
)

func open(t *testing.T) *directory {
	t.Helper()
	testenv.RequireProgram(t, "slapd", "slapd")
	d := &directory{t: t, dir: t.TempDir(), clear: "ldap://" + testenv.ReserveAddress(t).String(), secure: "ldaps://" + testenv.ReserveAddress(t).String()}
	d.socket = "ldapi://" + url.PathEscape(filepath.Join(d.dir, "ldapi"))
	d.certificate()
	config := fmt.Sprintf(`
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
TLSCertificateFile %[1]s/cert.pem
TLSCertificateKeyFile %[1]s/key.pem
disallow bind_anon
require authc
database mdb
suffix %[2]q
rootdn %[3]q
rootpw sesame
limits dn.exact="cn=m0000,%[2]s" size.prtotal=unlimited
limits dn.exact="cn=m0002,%[2]s" size.pr=100 size.prtotal=unlimited
limits dn.exact="cn=m0003,%[2]s" size=unlimited size.prtotal=disabled
limits dn.exact="cn=m0004,%[2]s" size.pr=100
limits dn.exact="cn=m0005,%[2]s" size.prtotal=disabled
directory %[1]s/data
`, d.dir, suffix, admin)
	if err := os.WriteFile(filepath.Join(d.dir, "slapd.conf"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(d.dir, "data"), 0o700); err != nil {
		t.Fatal(err)
	}
	d.start()
	t.Cleanup(d.stop)
	d.fill()
	return d
}

// certificate writes a new self-signed certificate.
func (d *directory) certificate() {
	cert := testenv.SelfSignedCert(d.t, "127.0.0.1")
	cert.Write(d.t, filepath.Join(d.dir, "cert.pem"), filepath.Join(d.dir, "key.pem"))
	d.roots = cert.Pool()
}

func (d *directory) start() {
	d.t.Helper()
	d.server = exec.Command("/usr/sbin/slapd", "-h", d.clear+" "+d.secure+" "+d.socket, "-f", filepath.Join(d.dir, "slapd.conf"), "-d", "0")
	if err := d.server.Start(); err != nil {
		d.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		c, err := net.Dial("tcp", strings.TrimPrefix(d.secure, "ldaps://"))
		if err == nil {
			_ = c.Close()
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			d.t.Fatal(err)
		}
	}
}

func (d *directory) stop() {
	if d.server != nil {
		_ = d.server.Process.Kill()
		_ = d.server.Wait()
		d.server = nil
	}
}

func (d *directory) fill() {
	d.t.Helper()
	c, err := ldap.DialURL(d.clear)
	if err != nil {
		d.t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if err := c.Bind(admin, "sesame"); err != nil {
		d.t.Fatal(err)
	}
	add := func(dn string, attributes map[string][]string) {
		d.t.Helper()
		r := ldap.NewAddRequest(dn, nil)
		for name, values := range attributes {
			r.Attribute(name, values)
		}
		if err := c.Add(r); err != nil {
			d.t.Fatalf("add %s: %v", dn, err)
		}
	}
	add(suffix, map[string][]string{"objectClass": {"dcObject", "organization"}, "dc": {"corp"}, "o": {"Corp"}})
	for cn, mails := range map[string][]string{
		"ann": {"ann@corp.example", "ann@home.example", "a@home.example"}, "star": {"*@corp.example", "star@home.example"},
		"brackets": {"a(b)c@corp.example", "brackets@home.example"}, "gruss": {"grüße@corp.example", "g@home.example"},
		"back": {`a\b@corp.example`, "back@home.example"},
	} {
		// Unlike mail, description allows non-ASCII characters.
		add("cn="+cn+","+suffix, map[string][]string{
			"objectClass": {"inetOrgPerson"}, "cn": {cn}, "sn": {cn}, "uid": {strings.Split(mails[0], "@")[0]},
			"description": {mails[0]}, "mail": mails[1:],
		})
	}
}

func (d *directory) options() LDAPOptions {
	return LDAPOptions{
		Servers: []string{d.clear}, TLS: &tls.Config{RootCAs: d.roots}, BindDN: admin, Password: "sesame",
		Base: suffix, Filter: "(&(objectClass=inetOrgPerson)(description=%s))", Attributes: []string{"MAIL"},
	}
}

func lookUp(t *testing.T, s *LDAPSource, key string) ([]string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	values, err := s.Lookup(ctx, key)
	slices.Sort(values)
	return values, err
}

func source(t *testing.T, o LDAPOptions) *LDAPSource {
	t.Helper()
	s, err := OpenLDAP(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestSlapd(t *testing.T) {
	d := open(t)
	modes := map[string]LDAPOptions{
		"clear": d.options(), "starttls": d.options(), "ldaps": d.options(), "socket": d.options(), "second": d.options(), "parts": d.options(),
	}
	for name, change := range map[string]func(*LDAPOptions){
		"starttls": func(o *LDAPOptions) { o.StartTLS = true },
		"ldaps":    func(o *LDAPOptions) { o.Servers = []string{d.secure} },
		"socket":   func(o *LDAPOptions) { o.Servers = []string{d.socket} },
		"second":   func(o *LDAPOptions) { o.Servers = []string{"ldap://" + testenv.ReserveAddress(t).String(), d.clear} },
		"parts":    func(o *LDAPOptions) { o.Filter = "(&(uid=%u)(description=*@%d))" },
	} {
		o := modes[name]
		change(&o)
		modes[name] = o
	}
	for name, o := range modes {
		s := source(t, o)
		for key, want := range map[string][]string{
			"ann@corp.example": {"a@home.example", "ann@home.example"}, "*@corp.example": {"star@home.example"},
			"a(b)c@corp.example": {"brackets@home.example"}, "grüße@corp.example": {"g@home.example"}, `a\b@corp.example`: {"back@home.example"},
			"nobody@corp.example": nil, "a*@corp.example": nil, "ann@corp.example)(cn=*": nil, "*)(cn=ann": nil, "ann@*": nil,
		} {
			if got, err := lookUp(t, s, key); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: Lookup(%s) = %q, %v; want %q", name, key, got, err, want)
			}
		}
		if name == "parts" {
			if got, err := lookUp(t, s, "ann"); got != nil || err != nil {
				t.Errorf("Lookup() of a key without a domain = %q, %v; want not found", got, err)
			}
		}
	}
	unreachable := d.options()
	unreachable.Base = "ou=none," + suffix
	if got, err := lookUp(t, source(t, unreachable), "ann@corp.example"); got != nil ||
		err == nil || !strings.Contains(err.Error(), "search base does not exist") {
		t.Errorf("Lookup() with a missing base = %q, %v; want an error about the base", got, err)
	}
}

// Wrong credentials, an untrusted certificate and an outage are errors. A closed connection is replaced.
func TestSlapdFailuresAreErrors(t *testing.T) {
	d := open(t)
	for name, c := range map[string]struct {
		change func(*LDAPOptions)
		want   string
	}{
		"password":  {func(o *LDAPOptions) { o.Password = "wrong" }, "Invalid Credentials"},
		"anonymous": {func(o *LDAPOptions) { o.BindDN = "" }, "query failed: "},
		"roots":     {func(o *LDAPOptions) { o.Servers, o.TLS = []string{d.secure}, &tls.Config{} }, "certificate"},
		"away":      {func(o *LDAPOptions) { o.Servers = []string{"ldap://" + testenv.ReserveAddress(t).String()} }, "connection refused"},
	} {
		o := d.options()
		c.change(&o)
		if got, err := lookUp(t, source(t, o), "ann@corp.example"); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: Lookup() = %q, %v; want the error %s", name, got, err, c.want)
		}
	}
	s := source(t, d.options())
	if _, err := lookUp(t, s, "ann@corp.example"); err != nil {
		t.Fatal(err)
	}
	d.stop()
	if _, err := lookUp(t, s, "ann@corp.example"); err == nil {
		t.Error("Lookup() succeeded while the server is down, want an error")
	}
	d.start()
	if got, err := lookUp(t, s, "ann@corp.example"); err != nil || len(got) != 2 {
		t.Errorf("Lookup() after a restart = %q, %v; want 2 values", got, err)
	}
	d.stop()
	d.start()
	if got, err := lookUp(t, s, "ann@corp.example"); err != nil || len(got) != 2 {
		t.Errorf("Lookup() with a stale connection = %q, %v; want 2 values", got, err)
	}
}

func TestFiltersAreValidatedAndEscaped(t *testing.T) {
	for _, filter := range []string{"(mail=%s", "(mail=%x)", "(mail=%", "mail", "(mail=%s))"} {
		if _, err := OpenLDAP(LDAPOptions{Filter: filter}); err == nil {
			t.Errorf("Open() accepted the filter %s, want an error", filter)
		}
	}
	s := &LDAPSource{o: LDAPOptions{Filter: "(&(a=%s)(b=100%%)(c=%u)(d=%d))"}}
	if got, ok, err := s.expandFilter("x*@y"); got != `(&(a=x\2a@y)(b=100%)(c=x\2a)(d=y))` || !ok || err != nil {
		t.Errorf("expandFilter() = %s, %v, %v; want the key's parts with * escaped", got, ok, err)
	}
}
