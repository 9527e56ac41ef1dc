package mtasts

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/dns"
	"quorumta/dns/dnstest"
	"quorumta/internal/testenv"
)

// published is a test domain NAME.sts.example and its expected result: mode, mx and max_age, or why there is
// no policy.
type published struct {
	name string
	// records are zone file lines in which "@" stands for _mta-sts.NAME. The default is announced.
	records string
	// answer is the policy host's handler. If nil, it serves file.
	answer http.HandlerFunc
	file   string
	want   string
	// theirs is the result of postfix-mta-sts-resolver if it differs from ours, and reason justifies ours.
	theirs, reason string
}

const (
	announced = `@ TXT "v=STSv1; id=1"`
	enforced  = "enforce mail.example.com,*.example.net 604800"
	// The other resolver's results for a policy that is not announced, and for one that cannot be fetched or
	// parsed.
	absent, unusable = "NONE", "FETCH_ERROR"
)

func but(old, now string) string { return strings.Replace(good, old, now, 1) }

func answers(status int, kind string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", kind)
		w.Header().Set("Location", "https://mta-sts.plain.sts.example/.well-known/mta-sts.txt")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, good)
	}
}

var domains = []published{
	{name: "plain", file: good, want: enforced},
	{name: "testing", file: but("enforce", "testing"), want: "testing" + strings.TrimPrefix(enforced, "enforce")},
	{name: "given-up", file: "version: STSv1\nmode: none\nmax_age: 86400\n", want: "none  86400"},
	{name: "lf", file: strings.TrimSpace(strings.ReplaceAll(good, "\r\n", "\n")), want: enforced},
	{name: "spaces", file: strings.ReplaceAll(strings.ReplaceAll(good, ": ", ":\t "), "\r", " \t\r"), want: enforced},
	{name: "tight", file: strings.ReplaceAll(good, ": ", ":"), want: enforced},
	{name: "space-before", file: but("mode:", "mode :"), want: unusable},
	{name: "future", file: good + "new.key: of tomorrow\r\n", want: enforced},
	{name: "umlaut", file: good + "new: für morgen\r\n", want: enforced, theirs: unusable, reason: "RFC 8461, section 3.2: values are UTF-8"},
	{name: "two-modes", file: good + "mode: none\r\n", want: enforced, theirs: "none" + strings.TrimPrefix(enforced, "enforce"),
		reason: "RFC 8461, section 3.2: of a key that is not to be repeated the first counts"},
	{name: "other-mode", file: but("enforce", "Enforce"), want: unusable},
	{name: "no-mode", file: but("mode: enforce\r\n", ""), want: unusable},
	{name: "no-mx", file: "version: STSv1\nmode: enforce\nmax_age: 86400\n", want: unusable},
	{name: "star", file: but("*.example.net", "*"), want: unusable, theirs: "enforce mail.example.com,* 604800",
		reason: "RFC 8461, section 3.2: a name stands behind the star"},
	{name: "blank-line", file: but("mode", "\r\nmode"), want: unusable, theirs: enforced, reason: "RFC 8461, section 3.2: each line is a pair"},
	{name: "ageless", file: but("max_age: 604800\r\n", ""), want: unusable},
	{name: "age-of-words", file: but("604800", "a week"), want: unusable},
	{name: "negative", file: but("604800", "-1"), want: unusable},
	{name: "underscore", file: but("604800", "604_800"), want: unusable, theirs: enforced, reason: "RFC 8461, section 3.2: max_age is digits"},
	{name: "eternal", file: but("604800", "99999999"), want: "enforce mail.example.com,*.example.net 31557600", theirs: unusable,
		reason: "RFC 8461, section 3.2, has a year as the most: the domain is not left without protection for asking for more"},
	{name: "too-large", file: good + strings.Repeat("x: "+strings.Repeat("y", 900)+"\n", 80), want: unusable},

	{name: "missing", answer: http.NotFound, want: unusable},
	{name: "moved", answer: answers(http.StatusMovedPermanently, "text/plain"), want: unusable},
	{name: "created", answer: answers(http.StatusCreated, "text/plain"), want: unusable},
	{name: "page", answer: answers(http.StatusOK, "text/html"), want: unusable},
	{name: "typed", answer: answers(http.StatusOK, "Text/Plain; charset=us-ascii"), want: enforced},
	{name: "misnamed", file: good, want: unusable},
	{name: "expired", file: good, want: unusable},
	{name: "unvouched", file: good, want: unusable},
	{name: "sub.wild", file: good, want: enforced},
	{name: "homeless", file: good, want: unusable},

	{name: "silent", records: "@ TXT \"v=spf1 -all\"", file: good, want: absent},
	{name: "two", records: announced + "\n@ TXT \"v=STSv1; id=2\"", file: good, want: absent},
	{name: "beside", records: announced + "\n@ TXT \"v=spf1 -all\"", file: good, want: enforced},
	{name: "beside-next", records: announced + "\n@ TXT \"v=STSv10; id=2\"", file: good, want: enforced, theirs: absent,
		reason: "RFC 8461, section 3.1: what does not begin with v=STSv1; is left out before records are counted"},
	{name: "next", records: `@ TXT "v=STSv2; id=1"`, file: good, want: absent},
	{name: "nameless", records: `@ TXT "v=STSv1;"`, file: good, want: absent},
	{name: "odd-id", records: `@ TXT "v=STSv1; id=2026-12-20"`, file: good, want: absent, theirs: enforced,
		reason: "RFC 8461, section 3.1: an id is letters and digits, and a record that is not well-formed counts as none"},
	{name: "strings", records: `@ TXT "v=STS" "v1; i" "d=1;"`, file: good, want: enforced},
	{name: "alias", records: "@ CNAME _mta-sts.plain", file: good, want: enforced},
}

// publish starts a web server for the domains and returns their zone data and the trusted certificates in PEM.
func publish(t *testing.T) (zone string, trusted []byte) {
	t.Helper()
	var names []string
	hosts := map[string]http.HandlerFunc{}
	for _, d := range domains {
		host := "mta-sts." + d.name + ".sts.example"
		if hosts[host] = d.answer; d.answer == nil {
			hosts[host] = func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "text/plain")
				_, _ = io.WriteString(w, d.file)
			}
		}
		switch d.name {
		case "misnamed", "expired", "unvouched": // the valid certificate must not cover these
		case "sub.wild":
			names = append(names, "*.sub.wild.sts.example")
		default:
			names = append(names, host)
		}
	}
	in := time.Now().Add(time.Hour)
	matches, _ := certificate(t, in, names...)
	late, _ := certificate(t, time.Now().Add(-time.Hour), "mta-sts.expired.sts.example")
	unknown, _ := certificate(t, in, "mta-sts.unvouched.sts.example")
	for _, c := range []tls.Certificate{matches, late} {
		trusted = append(trusted, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})...)
	}
	web := dnstest.ServeHTTPS(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/.well-known/mta-sts.txt" || hosts[r.Host] == nil {
			http.NotFound(w, r)
			return
		}
		hosts[r.Host](w, r)
	}), matches, late, unknown)
	for _, d := range domains {
		if d.records == "" {
			d.records = announced
		}
		zone += strings.ReplaceAll(d.records, "@", "_mta-sts."+d.name) + "\n"
		if d.name != "homeless" {
			zone += fmt.Sprintf("mta-sts.%s A %s\n", d.name, web)
		}
	}
	return zone, trusted
}

// asked is a script that prints the result of postfix-mta-sts-resolver for each domain.
const asked = `
import asyncio, sys
from postfix_mta_sts_resolver.resolver import STSResolver

async def main():
    resolver = STSResolver(loop=asyncio.get_running_loop())
    for domain in sys.argv[1:]:
        result, found = await resolver.resolve(domain)
        print("{mode} {0} {max_age}".format(",".join(found[1]["mx"]), **found[1]) if found else result.name)

asyncio.run(main())
`

// Our results match those of postfix-mta-sts-resolver on the same DNS and HTTPS servers, except where the RFC
// justifies a difference.
func TestResultsMatchPostfixResolver(t *testing.T) {
	python := testenv.RequirePython(t, "postfix-mta-sts-resolver", "postfix_mta_sts_resolver.resolver")
	zone, trusted := publish(t)
	servers := dnstest.Start(t, dnstest.Zone{Name: "sts", Records: zone})
	roots := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(roots, trusted, 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"-c", asked}
	for _, d := range domains {
		args = append(args, d.name+".sts.example")
	}
	cmd := servers.Command(t.Context(), t, python, args...)
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+roots)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	shared := strings.Split(string(out), "\n")
	if err != nil || len(shared) != len(domains)+1 {
		t.Fatalf("postfix-mta-sts-resolver failed: %v: %s\n%s", err, out, complaints.String())
	}
	source := ours(t, servers.Resolver, trusted)
	for i, d := range domains {
		if got := verdict(source.Policy(t.Context(), d.name+".sts.example")); got != d.want {
			t.Errorf("%s: got %s, want %s", d.name, got, d.want)
		}
		if d.reason == "" {
			d.theirs = d.want
		}
		if shared[i] != d.theirs {
			t.Errorf("%s: postfix-mta-sts-resolver returned %s, want %s", d.name, shared[i], d.theirs)
		}
	}
}

// ours returns a Source with the same DNS server and roots as the other resolver.
func ours(t *testing.T, server netip.AddrPort, trusted []byte) *Source {
	t.Helper()
	settings, err := dns.LoadSettings(dns.Options{Servers: []netip.AddrPort{server}})
	if err != nil {
		t.Fatal(err)
	}
	resolver, err := dns.New(settings, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(resolver.Close)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(trusted)
	return New(Options{
		TXT: func(ctx context.Context, name string) ([]string, error) {
			texts, _, err := resolver.LookupTXT(ctx, name)
			return texts, err
		},
		Dial: resolver.DialContext, Roots: roots,
	})
}

// verdict formats a Result like the other resolver's output.
func verdict(a Result) string {
	switch {
	case a.Policy != nil:
		return fmt.Sprintf("%s %s %.0f", a.Policy.Mode, strings.Join(a.Policy.MX, ","), a.Policy.MaxAge.Seconds())
	case a.Err == nil || errors.Is(a.Err, ErrBadRecord):
		return absent
	}
	return unusable
}
