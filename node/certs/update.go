package certs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	miekg "github.com/miekg/dns"

	"quorumta/dns"
	"quorumta/security/tsig"
)

const (
	// recordTTLSeconds is the TTL of challenge records, in seconds.
	recordTTLSeconds = 60
	// tsigFudgeSeconds is the permitted clock difference in seconds (RFC 8945, section 10).
	tsigFudgeSeconds = 300
	// maxCNAMEChain limits a chain of CNAME records.
	maxCNAMEChain = 8
)

// dnsUpdater changes records with DNS UPDATE.
type dnsUpdater struct {
	server string
	key    tsig.Key
}

// resolveName implements provider. It follows CNAME records, because a server silently ignores a record that is added
// next to one (RFC 2136, section 3.4.2.2). A wildcard CNAME is no such obstacle.
func (u dnsUpdater) resolveName(ctx context.Context, name string) (string, error) {
	lookUpAlias := func(name string) (string, error) {
		reply, err := u.query(ctx, name, miekg.TypeCNAME)
		if err != nil {
			return "", err
		}
		return aliasTarget(reply, name), nil
	}
	for range maxCNAMEChain {
		target, err := lookUpAlias(name)
		if err != nil || target == "" {
			return name, err
		}
		covered, err := dns.IsFromWildcard(name, lookUpAlias)
		if err != nil {
			return "", err
		}
		if covered {
			// If the host depends on the wildcard too, a record below it would hide its address, so the target is
			// the better place, provided that this server has it.
			_, host, _ := strings.Cut(name, ".")
			if hostTarget, err := lookUpAlias(host); err != nil || hostTarget == "" {
				return name, err
			}
			if _, err := u.findZone(ctx, target); err != nil {
				return name, nil
			}
		}
		name = target
	}
	return "", fmt.Errorf("the CNAME records at %s form a loop", name)
}

// aliasTarget returns the target of the CNAME record of name in a reply, or "".
func aliasTarget(reply *miekg.Msg, name string) string {
	for _, rr := range reply.Answer {
		if alias, ok := rr.(*miekg.CNAME); ok && strings.EqualFold(alias.Hdr.Name, name) {
			return miekg.CanonicalName(alias.Target)
		}
	}
	return ""
}

// findZone returns the server's zone that contains name.
func (u dnsUpdater) findZone(ctx context.Context, name string) (string, error) {
	for _, start := range miekg.Split(name) {
		reply, err := u.query(ctx, name[start:], miekg.TypeSOA)
		if err != nil {
			return "", err
		}
		if aliasTarget(reply, name[start:]) != "" { // any SOA record is that of the target
			continue
		}
		records := slices.Concat(reply.Answer, reply.Ns)
		i := slices.IndexFunc(records, func(rr miekg.RR) bool { return rr.Header().Rrtype == miekg.TypeSOA })
		if i < 0 {
			break
		}
		return records[i].Header().Name, nil
	}
	return "", u.notAuthoritativeError(name)
}

// add implements provider.
func (u dnsUpdater) add(ctx context.Context, r txtRecord) error {
	return u.update(ctx, r, (*miekg.Msg).Insert)
}

// remove implements provider.
func (u dnsUpdater) remove(ctx context.Context, r txtRecord) error {
	return u.update(ctx, r, (*miekg.Msg).Remove)
}

// update applies change, for r, to the zone that contains it.
func (u dnsUpdater) update(ctx context.Context, r txtRecord, change func(*miekg.Msg, []miekg.RR)) error {
	zone, err := u.findZone(ctx, r.name)
	if err != nil {
		return err
	}
	m := new(miekg.Msg).SetUpdate(zone)
	change(m, []miekg.RR{
		&miekg.TXT{Hdr: miekg.RR_Header{Name: r.name, Rrtype: miekg.TypeTXT, Class: miekg.ClassINET, Ttl: recordTTLSeconds}, Txt: []string{r.text}},
	})
	reply, err := u.exchange(ctx, m)
	if err != nil {
		return err
	}
	if reply.Rcode != miekg.RcodeSuccess {
		return fmt.Errorf("name server %s rejected the update with %s; allow the key %s to update TXT records at %s",
			u.server, miekg.RcodeToString[reply.Rcode], u.key.Name, r.name)
	}
	return nil
}

// query asks the server for records. The query is signed, so that the server selects the same view as for an
// update, and is repeated unsigned if the server accepts the key only for updates.
func (u dnsUpdater) query(ctx context.Context, name string, kind uint16) (*miekg.Msg, error) {
	question := func() *miekg.Msg {
		m := new(miekg.Msg).SetQuestion(name, kind)
		m.RecursionDesired = false
		return m
	}
	answered := func(m *miekg.Msg) bool { return m.Rcode == miekg.RcodeSuccess || m.Rcode == miekg.RcodeNameError }
	reply, err := u.exchange(ctx, question())
	if reply != nil && !answered(reply) {
		reply, _, err = (&miekg.Client{Net: "tcp", Timeout: dnsQueryTimeout}).ExchangeContext(ctx, question(), u.server)
	}
	if err == nil && !answered(reply) {
		err = fmt.Errorf("%w (%s)", u.notAuthoritativeError(name), miekg.RcodeToString[reply.Rcode])
	}
	return reply, err
}

// exchange sends a signed message and returns the reply, which may accompany an error.
func (u dnsUpdater) exchange(ctx context.Context, m *miekg.Msg) (*miekg.Msg, error) {
	client := miekg.Client{Net: "tcp", Timeout: dnsQueryTimeout, TsigSecret: map[string]string{u.key.Name: u.key.Secret}}
	reply, _, err := client.ExchangeContext(ctx, m.SetTsig(u.key.Name, u.key.Algorithm, tsigFudgeSeconds, time.Now().Unix()), u.server)
	switch {
	case reply != nil && reply.Rcode == miekg.RcodeNotAuth:
		code := miekg.RcodeNotAuth
		if tsig := reply.IsTsig(); tsig != nil && tsig.Error != 0 {
			code = int(tsig.Error)
		}
		return reply, fmt.Errorf("name server %s rejected the key %s with %s; check acme.dns.key_file, the key's permissions at the server, and both clocks",
			u.server, u.key.Name, miekg.RcodeToString[code])
	case err != nil:
		return reply, fmt.Errorf("name server %s: %w", u.server, err)
	}
	return reply, nil
}

// notAuthoritativeError returns the error for a name outside the server's zones.
func (u dnsUpdater) notAuthoritativeError(name string) error {
	return fmt.Errorf("name server %s has no zone for %s; set acme.dns.server to the zone's primary server, or use acme.dns.alias", u.server, name)
}
