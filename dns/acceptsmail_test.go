package dns

import (
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// A DNS failure is reported as an error, never as a domain that accepts no mail.
func TestAcceptsMail(t *testing.T) {
	r := newResolver(t, Options{Servers: []netip.AddrPort{serve(t, testZone())}})
	for domain, want := range map[string]string{
		"two.example": "yes", "TWO.example.": "yes", "odd.example": "yes", "bare.example": "yes", "münchen.example": "yes", "alias.example": "yes",
		"": "yes", "[192.0.2.1]": "yes",
		"null.example": "no", "text.example": "no", "nowhere.example": "no", "not a name": "no", "..": "no",
		"broken.example": "unknown", "refused.example": "unknown",
	} {
		accepts, err := r.AcceptsMail(t.Context(), domain)
		got := map[bool]string{true: "yes", false: "no"}[accepts]
		if errors.Is(err, ErrTemporary) {
			got = "unknown"
		} else if err != nil {
			t.Errorf("AcceptsMail(%s) failed: %v", domain, err)
		}
		if got != want {
			t.Errorf("AcceptsMail(%s) = %s, want %s", domain, got, want)
		}
	}
}

// A failing DNSBL lists nobody and is skipped after repeated failures.
func TestDNSBLLookups(t *testing.T) {
	z := testZone()
	for _, text := range []string{
		"1.2.0.192.bl.example. 300 IN A 127.0.0.2",
		"1.2.0.192.bl.example. 300 IN TXT \"Spam from 192.0.2.1\"",
		"2.2.0.192.bl.example. 300 IN A 127.0.0.4",
		"3.2.0.192.bl.example. 300 IN A 127.255.255.254",
		"4.2.0.192.bl.example. 300 IN A 198.51.100.1",
		"1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.bl.example. 300 IN A 127.0.0.2",
		"shop.example.dbl.example. 300 IN A 127.0.1.2",
		"5.2.0.192.bl.example. 300 IN A 127.0.0.1", "6.2.0.192.bl.example. 300 IN A 127.0.0.255", "7.2.0.192.bl.example. 300 IN A 127.0.1.255",
		"8.2.0.192.bl.example. 300 IN A 127.255.255.255", "8.2.0.192.bl.example. 300 IN A 127.0.0.3", "old.example.dbl.example. 300 IN A 127.0.0.1",
		"1.2.0.192.all.example. 300 IN A 127.0.0.2", "invalid.all.example. 300 IN A 127.0.0.2", "shop.example.all.example. 300 IN A 127.0.0.2",
	} {
		z.records = append(z.records, record(text))
	}
	for _, key := range []string{"5", "6", "7", "8"} {
		z.rcodes[key+".2.0.192.dead.example."] = dns.RcodeServerFailure
	}
	now := time.Now()
	var log strings.Builder
	lists := &DNSBLs{
		Resolver: newResolver(t, Options{Servers: []netip.AddrPort{serve(t, z)}}),
		Now:      func() time.Time { return now }, Log: slog.New(slog.NewTextHandler(&log, nil)),
	}
	for _, q := range []struct{ zone, key, want string }{
		{"bl.example", "192.0.2.1", "Spam from 192.0.2.1"},
		{"bl.example.", "::ffff:192.0.2.1", "Spam from 192.0.2.1"}, {"bl.example", "192.0.2.2", "127.0.0.4"},
		{"bl.example", "192.0.2.3", ""}, {"bl.example", "192.0.2.4", ""}, {"bl.example", "192.0.2.9", ""}, {"bl.example", "2001:db8::1", "127.0.0.2"},
		{"dbl.example", "shop.example", "127.0.1.2"}, {"dbl.example", "two.example", ""},
		{"bl.example=127.0.0.[3;4..9]", "192.0.2.2", "127.0.0.4"}, {"bl.example=127.0.0.[5..9]", "192.0.2.2", ""},
		{"bl.example=127.0.0.9,127.0.0.1", "192.0.2.5", "127.0.0.1"},
		{"bl.example", "192.0.2.5", ""}, {"bl.example", "192.0.2.6", ""}, {"bl.example", "192.0.2.7", ""},
		{"bl.example", "192.0.2.8", "127.0.0.3"}, {"dbl.example", "old.example", ""},
		{"all.example", "192.0.2.1", ""}, {"all.example", "shop.example", ""},
		{"dead.example", "192.0.2.5", ""}, {"dead.example", "192.0.2.6", ""}, {"dead.example", "192.0.2.7", ""},
	} {
		if got, err := lists.Lookup(t.Context(), q.zone, q.key); got != q.want || err != nil {
			t.Errorf("%s in %s: %q, %v; want %q", q.key, q.zone, got, err, q.want)
		}
	}
	queried := z.queries.Load()
	if got, err := lists.Lookup(t.Context(), "dead.example", "192.0.2.8"); got != "" || err != nil || z.queries.Load() != queried {
		t.Errorf("Listed() = %q, %v; want no listing and no query during the backoff", got, err)
	}
	now = now.Add(2 * listBackoff)
	if _, err := lists.Lookup(t.Context(), "dead.example", "192.0.2.8"); err != nil || z.queries.Load() == queried {
		t.Errorf("Listed() after the backoff: error = %v, want nil and a new query", err)
	}
	output := log.String()
	for _, want := range []string{
		"list=dead.example error=", "SERVFAIL", "list=bl.example answer=127.255.255.254",
		"list=dbl.example answer=127.0.0.1", "list=all.example answer=127.0.0.2",
	} {
		if strings.Count(output, want) != 1 {
			t.Errorf("want %q exactly once in the log:\n%s", want, output)
		}
	}
	if strings.Count(output, "\n") != 4 {
		t.Errorf("want 4 log lines, one per list:\n%s", output)
	}
	if _, err := lists.Lookup(t.Context(), "bl.example", "no name"); err == nil {
		t.Error("Listed() accepted an invalid name")
	}
	if _, err := lists.Lookup(t.Context(), "bl.example=127.0.0", "192.0.2.1"); err == nil {
		t.Error("Listed() accepted an invalid response filter")
	}
}
