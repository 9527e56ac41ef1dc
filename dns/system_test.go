package dns

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// LookupConfigured uses /etc/hosts and the search list like other programs. LookupHost uses only DNS.
func TestLookupNamed(t *testing.T) {
	z := testZone()
	for _, text := range []string{
		"hub.corp.example. 300 IN A 192.0.2.11", "hub.second.example. 300 IN A 192.0.2.12", "db.prod.corp.example. 300 IN A 192.0.2.13",
		"mixed.example. 300 IN A 192.0.2.14", "mixed.example.corp.example. 300 IN A 192.0.2.15", "late.second.example. 300 IN A 192.0.2.16",
		"both.corp.example. 300 IN A 192.0.2.17", "only.corp.example. 300 IN A 192.0.2.18", "shaky.example. 300 IN A 192.0.2.19",
	} {
		z.records = append(z.records, record(text))
	}
	z.rcodes["late.corp.example."] = 2
	z.rcodes["shaky.example.corp.example."] = 2
	dir := t.TempDir()
	writeFile(t, dir+"/hosts", "\uFEFF# comment\r\n10.1.1.1\tInside.example inside # hub\r\n2001:db8::7 inside\r\nno.address x\r\n10.1.1.2 both two.example\r\n10.1.1.3 xn--mnchen-3ya.example\r\n")
	searches := map[string]string{
		"": "search corp.example second.example\n", "dots": "options ndots:2\nsearch corp.example second.example\n",
		"domain": "domain second.example\n", "none": "search .\n",
	}
	switches := map[string]string{
		"dns first": "passwd: files\nhosts: dns [!UNAVAIL=return] files\n", "dns alone": "hosts: dns # files\n",
		"resolved": "hosts: mymachines resolve [!UNAVAIL=return] dns\n",
	}
	servers := []netip.AddrPort{serve(t, z)}
	for _, test := range []struct{ opts, name, want, host string }{
		{"", "inside", "10.1.1.1 2001:db8::7", ""},
		{"", "INSIDE.example", "10.1.1.1", ""},
		{"", "münchen.example", "10.1.1.3", ""},
		{"", "inside.", "no such domain", ""},
		{"", "hub", "192.0.2.11", "hub.corp.example"},
		{"", "hub.", "no such domain", ""},
		{"", "db.prod", "192.0.2.13", "db.prod.corp.example"},
		{"", "mixed.example", "192.0.2.14", "mixed.example"},
		{"dots", "mixed.example", "192.0.2.15", "mixed.example.corp.example"},
		{"", "late", "temporary DNS failure", ""}, // must not fall through to the next search domain
		{"dots", "shaky.example", "192.0.2.19", "shaky.example"},
		{"domain", "hub", "192.0.2.12", "hub.second.example"},
		{"none", "hub", "no such domain", ""},
		{"", "nobody", "no such domain", ""},
		{"", "192.0.2.9", "192.0.2.9", ""},
		{"", "both", "10.1.1.2", ""},
		{"dns first", "both", "192.0.2.17", "both.corp.example"},
		{"dns first", "inside", "10.1.1.1 2001:db8::7", ""},
		{"dns alone", "inside", "no such domain", ""},
		{"resolved", "inside", "10.1.1.1 2001:db8::7", ""},
	} {
		search := searches[test.opts]
		if search == "" {
			search = searches[""]
		}
		writeFile(t, dir+"/resolv.conf", search)
		writeFile(t, dir+"/switch", switches[test.opts])
		r := newResolver(t, Options{Servers: servers, ResolvConf: dir + "/resolv.conf", Hosts: dir + "/hosts", NSSwitch: dir + "/switch"})
		found, err := r.LookupConfigured(t.Context(), test.name)
		got := strings.Trim(fmt.Sprint(found.Addrs), "[]")
		if err != nil {
			got = err.Error()
		}
		inFile := strings.HasPrefix(test.want, "10.")
		if test.host == "" && err == nil {
			test.host = Canonical(test.name)
		}
		if !strings.Contains(got, test.want) || found.Name != test.host || found.FromHostsFile != inFile {
			t.Errorf("%s %s: got %s, %+v; want %s as %q", test.opts, test.name, got, found, test.want, test.host)
		}
		if addrs, _, err := r.LookupHost(t.Context(), "inside"); !errors.Is(err, ErrNotFound) {
			t.Errorf("LookupHost(inside) = %v, %v; want ErrNotFound, since it must ignore /etc/hosts", addrs, err)
		}
	}
}

// A changed system file is reloaded within seconds, but not while it is being written.
func TestSystemFilesAreReadAgain(t *testing.T) {
	path := t.TempDir() + "/hosts"
	now := time.Now()
	var s system
	s.open(Options{Hosts: path, ResolvConf: path + "none", NSSwitch: path + "none"})
	expect := func(stage, want string) {
		t.Helper()
		if got := fmt.Sprint(s.hosts.current(now)["hub."]); got != want {
			t.Errorf("%s: got %s, want %s", stage, got, want)
		}
	}
	expect("without a file", "[]")
	writeFile(t, path, "10.0.0.1 hub\n")
	touch(t, path, time.Minute)
	now = now.Add(time.Minute + systemFileSettle/2)
	expect("while it is written", "[]")
	now = now.Add(systemFilePoll)
	expect("when it rests", "[10.0.0.1]")
	writeFile(t, path, "10.0.0.2 hub\n")
	touch(t, path, time.Hour)
	now = now.Add(systemFilePoll / 2)
	expect("before it is looked at", "[10.0.0.1]")
	now = now.Add(2 * time.Hour)
	expect("later", "[10.0.0.2]")
}
