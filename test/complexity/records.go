package main

import (
	"context"
	"fmt"
	"log"
	"net/netip"
	"strings"
	"unicode/utf8"

	"quorumta/dns"
	"quorumta/security/dkim"
	"quorumta/security/dmarc"
	"quorumta/security/spf"
)

// recordCases returns the test cases for parsers of DKIM, SPF and DMARC records.
func recordCases() []parserCase {
	return []parserCase{
		{name: "DKIM records", shapes: hostileShapes, prefix: "v=DKIM1; p=", read: func(s string) { _, _ = dkim.ParseRecord(s) }},
		{name: "SPF records",
			shapes: append([]string{"ip4:192.0.2.1 ", "a:#.b.example ", "exists:%{l1r+}.b.example ", "#=%{s} "}, zoneFileSafe(hostileShapes)...),
			prefix: "v=spf1 ",
			read: func(s string) {
				withTXTRecord(s, func(resolver dns.ClientResolver) {
					spf.Check(context.Background(), resolver, spf.Query{
						IP: netip.MustParseAddr("192.0.2.9"), Local: "a", Domain: "b.example", Helo: "b.example",
					})
				})
			}},
		{name: "DMARC records", shapes: zoneFileSafe(hostileShapes), prefix: "v=DMARC1; p=none; ", read: func(s string) {
			withTXTRecord(s, func(resolver dns.ClientResolver) {
				dmarc.Check(context.Background(), resolver, "b.example", []dmarc.Identity{{Domain: "a.b.example"}})
			})
		}},
	}
}

// zoneFileSafe returns the shapes that can appear unescaped in a quoted string of a DNS zone file.
func zoneFileSafe(shapes []string) (list []string) {
	for _, s := range shapes {
		if utf8.ValidString(s) && !strings.ContainsAny(s, "\r\n\"\\\x01") {
			list = append(list, s)
		}
	}
	return list
}

// withTXTRecord calls query with DNS clients that return text as the TXT record of every name in the zone
// "example".
func withTXTRecord(text string, query func(dns.ClientResolver)) {
	var b strings.Builder
	for text = text[:min(len(text), 60_000)]; text != ""; text = text[min(len(text), 250):] {
		fmt.Fprintf(&b, " %q", text[:min(len(text), 250)])
	}
	withZone(fmt.Sprintf("@ TXT%s\n* TXT%s\n", b.String(), b.String()), query)
}

// withZone calls query with DNS clients that answer from a local zone "example" with the given records.
func withZone(records string, query func(dns.ClientResolver)) {
	withTempFile("@ SOA a b 1 1 1 1 1\n"+records, func(path string) {
		settings, err := dns.LoadSettings(dns.Options{
			Servers: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:9")}, Zones: []dns.Zone{{Name: "example", File: path}},
		})
		if err != nil {
			log.Fatal(err)
		}
		r, err := dns.New(settings, 0, nil)
		if err != nil {
			log.Fatal(err)
		}
		defer r.Close()
		query(r.ForClients())
	})
}
