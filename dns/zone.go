package dns

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"quorumta/internal/textfile"
)

// maxZoneRecords limits the number of records loaded from one zone file.
const maxZoneRecords = 100_000

// Zone is a DNS zone that is answered from a local file, for split-horizon names or tests.
type Zone struct {
	// Name is the zone's origin. Delegated subdomains are not part of the zone.
	Name string
	// File is a master file (RFC 1035, section 5).
	File string
	// Secure makes the zone's answers count as validated by DNSSEC.
	Secure bool
}

// zone is a loaded Zone.
type zone struct {
	origin string
	secure bool
	// names maps every existing name to its records. It includes empty non-terminals (RFC 8020).
	names map[string][]dns.RR
}

type zones map[string]*zone

// readZones loads the zone files and indexes the zones by origin.
func readZones(list []Zone) (zones, error) {
	out := zones{}
	for _, z := range list {
		read, err := readZone(z)
		if err != nil {
			return nil, fmt.Errorf("zone %s: %w", z.Name, err)
		}
		if out[read.origin] != nil {
			return nil, fmt.Errorf("zone %s is defined twice", z.Name)
		}
		out[read.origin] = read
	}
	return out, nil
}

// readZone loads and validates one zone file.
func readZone(o Zone) (*zone, error) {
	origin, err := toFQDN(o.Name)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Read(o.File)
	if err != nil {
		return nil, err
	}
	z := &zone{origin: origin, secure: o.Secure, names: map[string][]dns.RR{origin: nil}}
	parser := dns.NewZoneParser(bytes.NewReader(text), origin, o.File)
	parser.SetDefaultTTL(uint32(maxTTL / time.Second))
	count := 0
	for record, ok := parser.Next(); ok; record, ok = parser.Next() {
		count++
		if count > maxZoneRecords {
			return nil, fmt.Errorf("%s has more than %d records", o.File, maxZoneRecords)
		}
		if err := z.add(record); err != nil {
			return nil, fmt.Errorf("%s: %w", o.File, err)
		}
	}
	if err := parser.Err(); err != nil {
		return nil, err
	}
	if count == 0 {
		return nil, fmt.Errorf("%s has no records, so all mail for the zone would bounce; add records or remove the zone", o.File)
	}
	if err := z.deduplicate(); err != nil {
		return nil, fmt.Errorf("%s: %w", o.File, err)
	}
	return z, nil
}

// deduplicate removes duplicate records (RFC 2181, section 5). It fails if a name has both a CNAME and other
// records.
func (z *zone) deduplicate() error {
	for name, records := range z.names {
		if len(records) < 2 {
			continue
		}
		records = dns.Dedup(records, nil)
		alias := func(r dns.RR) bool { return r.Header().Rrtype == dns.TypeCNAME }
		if len(records) > 1 && slices.ContainsFunc(records, alias) { // RFC 2181, section 10.1
			return fmt.Errorf("%s has both a CNAME and other records", name)
		}
		z.names[name] = records
	}
	return nil
}

// add stores a record and creates the empty non-terminals above it. It rejects records outside the zone.
func (z *zone) add(record dns.RR) error {
	h := record.Header()
	h.Name = strings.ToLower(h.Name)
	if h.Class != dns.ClassINET || !dns.IsSubDomain(z.origin, h.Name) {
		return fmt.Errorf("record %q is outside the zone %s", record, z.origin)
	}
	z.names[h.Name] = append(z.names[h.Name], record)
	for name := h.Name; name != z.origin; {
		_, name, _ = strings.Cut(name, ".")
		if _, ok := z.names[name]; !ok {
			z.names[name] = nil
		}
	}
	return nil
}

// containing returns the most specific local zone that contains name, or nil if the name must be resolved by
// the servers.
func (z zones) containing(name string) *zone {
	if len(z) == 0 {
		return nil
	}
	for rest := name; ; {
		if found := z[rest]; found != nil {
			if found.delegated(name) {
				return nil
			}
			return found
		}
		_, after, ok := strings.Cut(rest, ".")
		if !ok || after == "" {
			return nil
		}
		rest = after
	}
}

// delegated reports whether name is at or below a delegation.
func (z *zone) delegated(name string) bool {
	for ; name != z.origin; _, name, _ = strings.Cut(name, ".") {
		for _, record := range z.names[name] {
			if record.Header().Rrtype == dns.TypeNS {
				return true
			}
		}
	}
	return false
}

// find answers q from the zone's records (RFC 1034, section 4.3.2).
func (z *zone) find(q question) step {
	found := step{lastName: q.name, secure: z.secure, ttl: maxTTL}
	records, exists := z.names[q.name]
	if !exists {
		records, exists = z.wildcard(q.name)
	}
	if !exists {
		found.err = ErrNotFound
		return found
	}
	for _, record := range records {
		h := record.Header()
		if h.Rrtype == q.qtype {
			found.records = append(found.records, record)
		} else if alias, ok := record.(*dns.CNAME); ok {
			found.lastName = strings.ToLower(alias.Target)
		} else {
			continue
		}
		found.ttl = min(found.ttl, time.Duration(h.Ttl)*time.Second)
	}
	if len(found.records) == 0 && found.lastName == q.name {
		found.err = ErrNoData
	}
	return found
}

// wildcard returns the wildcard records that cover a nonexistent name: those of "*" below its closest existing
// ancestor (RFC 4592).
func (z *zone) wildcard(name string) ([]dns.RR, bool) {
	for name != z.origin {
		_, name, _ = strings.Cut(name, ".")
		if _, ok := z.names[name]; ok {
			records, ok := z.names["*."+name]
			return records, ok
		}
	}
	return nil, false
}
