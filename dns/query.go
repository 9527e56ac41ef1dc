package dns

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	// maxCNAMEChain is the maximum number of CNAME records followed in one chain.
	maxCNAMEChain = 8
	// Limits on how long answers are cached. A negative answer uses the TTL of its SOA record, or the minimum
	// if it has none (RFC 2308, section 5). Failures are also cached briefly (RFC 9520, section 3.2).
	minTTL         = 5 * time.Second
	maxTTL         = time.Hour
	maxNegativeTTL = 5 * time.Minute
	failureTTL     = 5 * time.Second
)

// lookup answers q from the main cache, querying on a miss, and records metrics. The returned records belong
// to the name at the end of the CNAME chain.
func (r *Resolver) lookup(ctx context.Context, q question) answer {
	start := time.Now()
	a, hit := r.cache.get(ctx, q)
	r.metrics.record(ctx, q, a.err, hit, time.Since(start))
	if isContextError(a.err) {
		a.err = fmt.Errorf("%w: %w", ErrTemporary, a.err)
	}
	return a
}

// query resolves q without the cache. It queries again for a CNAME target that the server did not follow or
// that lies in a local zone. The result is secure only if every response along the chain is (RFC 4035, section
// 3.2.3: the AD bit covers all answer records and the proof of nonexistence).
func (r *Resolver) query(ctx context.Context, q question) answer {
	s := r.settings.Load()
	ttl := maxTTL
	name := q.name
	secure := true
	for range maxCNAMEChain {
		found, err := r.resolveStep(ctx, s, question{name, q.qtype})
		if isContextError(err) {
			return answer{err: err}
		}
		if err != nil {
			return answer{err: err, ttl: failureTTL}
		}
		secure = secure && found.secure
		ttl = min(ttl, found.ttl)
		if found.lastName == "" {
			break
		}
		if len(found.records) > 0 || found.err != nil {
			return answer{
				records: found.records, err: found.err, ttl: max(ttl, minTTL), recordBytes: recordBytes(found.records),
				origin: Origin{Name: Canonical(found.lastName), Secure: secure},
			}
		}
		name = found.lastName
	}
	return answer{err: fmt.Errorf("%w: the CNAME chain has more than %d records", ErrTemporary, maxCNAMEChain), ttl: failureTTL}
}

// recordBytes estimates the memory that records take. One answer can be 64 KB on the wire, and the owner of many
// domains can produce many of them.
func recordBytes(records []dns.RR) (bytes int) {
	const recordOverhead, stringOverhead = 96, 16
	for _, record := range records {
		bytes += recordOverhead + dns.Len(record)
		if txt, ok := record.(*dns.TXT); ok {
			bytes += stringOverhead * cap(txt.Txt)
		}
	}
	return bytes
}

// step is the response of one local zone or server. It holds the records at the end of a CNAME chain, or a
// negative answer (ErrNotFound, ErrNoData), or neither, in which case end must be queried next.
type step struct {
	records  []dns.RR
	lastName string // last name of the CNAME chain; "" if the chain is too long
	secure   bool
	ttl      time.Duration
	err      error
}

// resolveStep answers q from the local zone that contains the name, or else from the servers.
func (r *Resolver) resolveStep(ctx context.Context, s *Settings, q question) (step, error) {
	if zone := s.zones.containing(q.name); zone != nil {
		return zone.find(q), nil
	}
	message, trusted, err := r.queryServers(ctx, s, q)
	if err != nil {
		return step{}, err
	}
	found := step{secure: trusted && message.AuthenticatedData}
	external := func(name string) bool { return s.zones.containing(name) == nil }
	found.records, found.lastName, found.ttl = followCNAMEs(message.Answer, q, external)
	if len(found.records) > 0 || !external(found.lastName) {
		return found, nil
	}
	// A negative answer applies to a CNAME target only if it carries the SOA record of that name's zone.
	// Otherwise the target is queried separately.
	if found.lastName == q.name || hasEnclosingSOA(message, found.lastName) {
		found.err = ErrNoData
		found.ttl = min(found.ttl, negativeTTL(message))
		if message.Rcode == dns.RcodeNameError {
			found.err = ErrNotFound
		}
	}
	return found, nil
}

// followCNAMEs follows the CNAME chain in an answer section and returns the records at its end, the last name
// and the lowest TTL. It stops at a name for which external is false, that is, one in a local zone. end is ""
// if the chain is too long.
func followCNAMEs(answers []dns.RR, q question, external func(string) bool) (records []dns.RR, end string, ttl time.Duration) {
	ttl = maxTTL
	end = q.name
	for range maxCNAMEChain {
		next := ""
		for _, record := range answers {
			h := record.Header()
			if !strings.EqualFold(h.Name, end) || h.Class != dns.ClassINET {
				continue
			}
			if h.Rrtype == q.qtype {
				records = append(records, record)
			} else if alias, ok := record.(*dns.CNAME); ok {
				next = strings.ToLower(alias.Target)
			} else {
				continue
			}
			ttl = min(ttl, time.Duration(h.Ttl)*time.Second)
		}
		if len(records) > 0 || next == "" {
			return records, end, ttl
		}
		end = next
		if !external(end) {
			return nil, end, ttl
		}
	}
	return nil, "", ttl
}

// negativeTTL returns how long to cache a negative answer (RFC 2308, section 5).
func negativeTTL(m *dns.Msg) time.Duration {
	for _, record := range m.Ns {
		if soa, ok := record.(*dns.SOA); ok {
			term := time.Duration(min(soa.Minttl, soa.Hdr.Ttl)) * time.Second
			return max(minTTL, min(term, maxNegativeTTL))
		}
	}
	return minTTL
}

// isNegative reports whether err is a definitive negative answer, as opposed to a failure.
func isNegative(err error) bool { return errors.Is(err, ErrNotFound) || errors.Is(err, ErrNoData) }
