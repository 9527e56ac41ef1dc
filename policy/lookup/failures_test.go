package lookup

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"quorumta/internal/testenv"
)

// accept serves connections until the test ends, and returns the address.
func accept(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	serving.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { _ = c.Close() })
			serving.Go(func() { serve(c) })
		}
	})
	t.Cleanup(func() { _ = l.Close(); cancel(); serving.Wait() })
	return l.Addr().String()
}

// silent starts a server that accepts connections and never responds.
func silent(t *testing.T) string {
	return accept(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
}

// No query outlasts its deadline or blocks later ones, at any stage of the protocol.
func TestSilentServerTimesOut(t *testing.T) {
	for name, o := range map[string]LDAPOptions{
		"STARTTLS": {StartTLS: true}, "bind": {BindDN: admin, Password: "x"}, "search": {}, "TLS": {TLS: &tls.Config{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o.Servers, o.Filter, o.Attributes, o.Connections = []string{"ldap://" + silent(t)}, "(mail=%s)", []string{"mail"}, 2
			if name == "TLS" {
				o.Servers[0] = strings.Replace(o.Servers[0], "ldap", "ldaps", 1)
			}
			s := source(t, o)
			start := time.Now()
			for range 6 {
				ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
				if got, err := s.Lookup(ctx, "x"); err == nil {
					t.Errorf("Lookup() = %q, want an error", got)
				}
				cancel()
			}
			if elapsed := time.Since(start); elapsed > 20*time.Second {
				t.Errorf("six queries with a 50 ms deadline took %v, want at most 20s", elapsed)
			}
			for _, server := range s.servers {
				testenv.WaitFor(t, time.Minute, "connections to be given back", func() bool { return len(server.slots) == 0 })
			}
		})
	}
}

// The next server responds within the deadline, and is tried first afterward.
func TestFailoverFromSilentServer(t *testing.T) {
	d := open(t)
	for name, change := range map[string]func(*LDAPOptions){
		"clear": func(*LDAPOptions) {}, "STARTTLS": func(o *LDAPOptions) { o.StartTLS = true },
	} {
		o := d.options()
		o.Servers = []string{"ldap://" + silent(t), "ldap://" + silent(t), d.clear}
		change(&o)
		s := source(t, o)
		for range 2 {
			if got, err := lookUp(t, s, "ann@corp.example"); err != nil || len(got) != 2 {
				t.Errorf("%s: Lookup() = %q, %v; want 2 values", name, got, err)
			}
			if first := s.planAttempts(time.Now())[0].url; first != d.clear {
				t.Errorf("%s: the first server is now %s, want the responsive one", name, first)
			}
		}
	}
}

// A connection that a firewall has dropped is detected within one query.
func TestDroppedConnectionIsReplaced(t *testing.T) {
	d := open(t)
	var mu sync.Mutex
	var forget []func()
	addr := accept(t, func(c net.Conn) {
		up, err := net.Dial("tcp", strings.TrimPrefix(d.clear, "ldap://"))
		if err != nil {
			return
		}
		defer func() { _ = up.Close() }()
		forgotten := make(chan struct{})
		mu.Lock()
		forget = append(forget, sync.OnceFunc(func() { close(forgotten) }))
		mu.Unlock()
		go func() { _, _ = io.Copy(c, up) }()
		buffer := make([]byte, 4096)
		for {
			n, err := c.Read(buffer)
			if err != nil {
				return
			}
			select {
			case <-forgotten:
			default:
				_, _ = up.Write(buffer[:n])
			}
		}
	})
	o := d.options()
	o.Servers = []string{"ldap://" + addr}
	s := source(t, o)
	for range 2 {
		if got, err := lookUp(t, s, "ann@corp.example"); err != nil || len(got) != 2 {
			t.Fatalf("Lookup() = %q, %v; want 2 values", got, err)
		}
		mu.Lock()
		for _, f := range forget {
			f()
		}
		mu.Unlock()
	}
}

func TestLargeResultsArePaged(t *testing.T) {
	d := open(t)
	c, err := ldap.DialURL(d.clear)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if err := c.Bind(admin, "sesame"); err != nil {
		t.Fatal(err)
	}
	const many = 1203
	for i := range many {
		name := fmt.Sprintf("m%04d", i)
		r := ldap.NewAddRequest("cn="+name+","+suffix, nil)
		r.Attribute("objectClass", []string{"inetOrgPerson"})
		r.Attribute("cn", []string{name})
		r.Attribute("sn", []string{name})
		r.Attribute("userPassword", []string{"sesame"})
		r.Attribute("description", []string{"all@corp.example"})
		r.Attribute("mail;lang-de", []string{name + "@home.example"})
		if err := c.Add(r); err != nil {
			t.Fatal(err)
		}
	}
	o := d.options()
	// The directory's configuration gives these users different limits. The first three may read all entries.
	for user, complete := range map[string]bool{"m0000": true, "m0002": true, "m0003": true, "m0001": false, "m0004": false, "m0005": false} {
		o.BindDN = "cn=" + user + "," + suffix
		s := source(t, o)
		for range 2 { // the connection remembers its page size
			if got, err := lookUp(t, s, "ann@corp.example"); err != nil || len(got) != 2 {
				t.Errorf("Lookup() of one entry as %s = %q, %v; want 2 values", user, got, err)
			}
			got, err := lookUp(t, s, "all@corp.example")
			if complete && (err != nil || len(got) != many || !slices.Contains(got, "m1202@home.example")) {
				t.Errorf("Lookup() as %s = %d values, %v; want %d", user, len(got), err, many)
			}
			if !complete && (err == nil || len(got) > 0 || !strings.Contains(err.Error(), "size.prtotal")) {
				t.Errorf("Lookup() as %s = %d values, %v; want an error about the size limit", user, len(got), err)
			}
		}
	}
}

// Active Directory returns the members of a group in ranges.
func TestRangedAttributesAreReadCompletely(t *testing.T) {
	const all, limit = 3500, 1500
	addr := accept(t, func(c net.Conn) {
		for {
			request, err := ber.ReadPacket(c)
			if err != nil || len(request.Children) < 2 || request.Children[1].Tag != ldap.ApplicationSearchRequest {
				return
			}
			wanted := request.Children[1].Children[7].Children[0].Value.(string)
			from := 0
			_, _ = fmt.Sscanf(wanted, "member;range=%d-*", &from)
			end := fmt.Sprint(from + limit - 1)
			if from+limit >= all {
				end = "*"
			}
			var values []string
			for i := from; i < min(all, from+limit); i++ {
				values = append(values, fmt.Sprintf("u%d@corp.example", i))
			}
			id := request.Children[0].Value.(int64)
			list := sequence(testAttribute("Member"), testAttribute(fmt.Sprintf("Member;range=%d-%s", from, end), values...))
			entry := message(id, ldap.ApplicationSearchResultEntry, text("cn=all"), list)
			success := ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, 0, "")
			done := message(id, ldap.ApplicationSearchResultDone, success, text(""), text(""))
			_, _ = c.Write(append(entry.Bytes(), done.Bytes()...))
		}
	})
	s := source(t, LDAPOptions{Servers: []string{"ldap://" + addr}, Filter: "(cn=%s)", Attributes: []string{"member"}})
	got, err := lookUp(t, s, "all")
	slices.Sort(got)
	if got = slices.Compact(got); err != nil || len(got) != all {
		t.Errorf("Lookup() = %d distinct values, %v; want %d", len(got), err, all)
	}
}

// packet builds a constructed BER packet. Children must be complete, because appending copies their bytes.
func packet(class ber.Class, tag ber.Tag, children ...*ber.Packet) *ber.Packet {
	p := ber.Encode(class, ber.TypeConstructed, tag, nil, "")
	for _, child := range children {
		p.AppendChild(child)
	}
	return p
}

func sequence(children ...*ber.Packet) *ber.Packet {
	return packet(ber.ClassUniversal, ber.TagSequence, children...)
}

func text(s string) *ber.Packet {
	return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
}

func message(id int64, tag ber.Tag, children ...*ber.Packet) *ber.Packet {
	return sequence(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagInteger, id, ""), packet(ber.ClassApplication, tag, children...))
}

func testAttribute(name string, values ...string) *ber.Packet {
	var all []*ber.Packet
	for _, v := range values {
		all = append(all, text(v))
	}
	return sequence(text(name), packet(ber.ClassUniversal, ber.TagSet, all...))
}

// answering starts a server that answers each search with a result code and references.
func answering(t *testing.T, code int64, references ...string) string {
	return "ldap://" + accept(t, func(c net.Conn) {
		for {
			request, err := ber.ReadPacket(c)
			if err != nil || len(request.Children) < 2 || request.Children[1].Tag != ldap.ApplicationSearchRequest {
				return
			}
			id := request.Children[0].Value.(int64)
			var response []byte
			for _, r := range references {
				response = append(response, message(id, ldap.ApplicationSearchResultReference, text(r)).Bytes()...)
			}
			result := ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, "")
			_, _ = c.Write(append(response, message(id, ldap.ApplicationSearchResultDone, result, text(""), text("")).Bytes()...))
		}
	})
}

func TestOnlyCompleteSearchMeansNotFound(t *testing.T) {
	o := LDAPOptions{Filter: "(mail=%s)", Attributes: []string{"mail"}, FailOnReferral: true}
	for code := range ldap.LDAPResultCodeMap {
		if code == ldap.LDAPResultSuccess || code >= ldap.ErrorNetwork { // the library's own codes
			continue
		}
		o.Servers = []string{answering(t, int64(code))}
		if got, err := lookUp(t, source(t, o), "ann@corp.example"); err == nil {
			t.Errorf("result code %d: Lookup() = %q, want an error", code, got)
		}
	}
	const child = "ldap://child.corp.example/DC=child,DC=corp,DC=example"
	settings := []string{"ldap://ForestDnsZones.corp.example/DC=ForestDnsZones,DC=corp,DC=example", "ldap://corp.example/CN=Configuration,DC=corp,DC=example"}
	for _, c := range []struct {
		references []string
		part, none bool
	}{{nil, false, true}, {settings, false, true}, {append(settings, child), false, false}, {[]string{child}, true, true}} {
		o.Servers, o.FailOnReferral = []string{answering(t, 0, c.references...)}, !c.part
		if got, err := lookUp(t, source(t, o), "ann@corp.example"); (err == nil) != c.none || len(got) > 0 {
			t.Errorf("case %+v: Lookup() = %q, %v; want no values, and an error unless none is set", c, got, err)
		}
	}
	// The next server may hold the subtree.
	o.Servers, o.FailOnReferral = []string{answering(t, ldap.LDAPResultNoSuchObject), answering(t, 0)}, true
	if got, err := lookUp(t, source(t, o), "ann@corp.example"); err != nil {
		t.Errorf("Lookup() = %q, %v; want not found from the second server", got, err)
	}
}

func TestMatchAttribute(t *testing.T) {
	for _, test := range []struct {
		name, wanted string
		want         string
	}{
		{"mail", "MAIL", "0 0 true"}, {"mail;lang-de", "mail", "0 0 true"}, {"mail", "mail;lang-de", "0 0 false"},
		{"Mail;x-a;lang-de", "mail;lang-de", "0 0 true"}, {"mailbox", "mail", "0 0 false"},
		{"member;range=0-1499", "member", "0 1500 true"}, {"member;range=1500-*", "member", "1500 0 true"}, {"member;binary;Range=5-9", "member", "5 10 true"},
	} {
		begins, follows, ok := matchAttribute(test.name, test.wanted)
		if got := fmt.Sprint(begins, follows, ok); got != test.want {
			t.Errorf("matchAttribute(%s, %s) = %s, want %s", test.name, test.wanted, got, test.want)
		}
	}
}

func TestRenewedCAAppliesToNewConnections(t *testing.T) {
	d := open(t)
	install := testenv.SystemCABundle(t)
	trustServer := func() {
		t.Helper()
		pair, err := tls.LoadX509KeyPair(filepath.Join(d.dir, "cert.pem"), filepath.Join(d.dir, "key.pem"))
		if err != nil {
			t.Fatal(err)
		}
		install(pair.Leaf)
	}
	trustServer()
	o := d.options()
	o.Servers = []string{d.secure}
	o.TLS = nil
	sources := map[string]*LDAPSource{"system bundle": source(t, o)}
	o.CA = os.Getenv("SSL_CERT_FILE")
	sources["CA file"] = source(t, o)
	expectSuccess := func() {
		t.Helper()
		for name, s := range sources {
			if got, err := lookUp(t, s, "ann@corp.example"); err != nil || len(got) != 2 {
				t.Fatalf("%s: Lookup() = %q, %v; want 2 values", name, got, err)
			}
		}
	}
	expectSuccess()

	d.stop()
	d.certificate() // generates a new one
	d.start()
	for name, s := range sources {
		if _, err := lookUp(t, s, "ann@corp.example"); err == nil || !strings.Contains(err.Error(), "certificate") {
			t.Errorf("%s: Lookup() with an unknown CA: error = %v, want a certificate error", name, err)
		}
	}
	trustServer()
	expectSuccess()

	t.Setenv("SSL_CERT_FILE", os.DevNull)
	if _, err := lookUp(t, source(t, o), "ann@corp.example"); err != nil {
		t.Errorf("Lookup() with only the CA file: %v", err)
	}
	o.CA = filepath.Join(d.dir, "slapd.conf")
	if _, err := OpenLDAP(o); err == nil {
		t.Error("Open() accepted a CA file without certificates, want an error")
	}
}

func TestParseServerURL(t *testing.T) {
	for url, want := range map[string]string{
		"ldap://a.example": "ldap tcp a.example:389", "ldaps://a.example": "ldaps tcp a.example:636", "ldap://[::1]:10389": "ldap tcp [::1]:10389",
		"ldapi://%2Frun%2Fldapi": "ldapi unix /run/ldapi", "ldapi://%2Frun%2Fldapi/": "ldapi unix /run/ldapi", "ldapi:///run/ldapi": "ldapi unix /run/ldapi",
		"ldapi://": "ldapi unix /var/run/slapd/ldapi", "ldapi:///": "ldapi unix /var/run/slapd/ldapi", "http://x": "error", "ldapi://%zz": "error",
	} {
		scheme, network, at, err := parseServerURL(url)
		got := scheme + " " + network + " " + at
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("parseServerURL(%s) = %s, %v; want %s", url, got, err, want)
		}
	}
}
