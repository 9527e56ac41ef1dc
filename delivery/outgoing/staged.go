package outgoing

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"quorumta/mail"
	"quorumta/security/dkim"
)

const (
	// recheckPublished is how long a staged key counts as published, and recheckMissing how long any other result
	// is cached.
	recheckPublished = 5 * time.Minute
	recheckMissing   = 15 * time.Second
	// publicationTimeout limits how long a message waits for the lookup.
	publicationTimeout = 5 * time.Second
	// maxPublications is the size at which the cache is cleared. Senders can choose the signing domain.
	maxPublications = 10_000
)

// Publications tracks which staged DKIM keys are published in DNS. It is safe for concurrent use.
type Publications struct {
	// Lookup returns the TXT records of a name, or dkim.ErrNoRecord.
	Lookup dkim.TXTLookup

	flights singleflight.Group
	mu      sync.Mutex // guards known
	known   map[string]publication
}

// publication is the cached state of one key under one name. err is set if no lookup has succeeded yet.
type publication struct {
	published bool
	err       error
	until     time.Time
}

// has reports whether the key of s is published under its selector. After a failed lookup, the previous answer
// stays in effect. While one message repeats the lookup, the others use that answer too.
func (p *Publications) has(ctx context.Context, s *dkim.Signature) (bool, error) {
	name := dkim.RecordName(s.Selector, s.Domain)
	record := s.Key.Record()
	id := name + " " + record
	now := time.Now()
	p.mu.Lock()
	last, ok := p.known[id]
	if ok && !now.Before(last.until) {
		p.known[id] = publication{last.published, last.err, now.Add(publicationTimeout)}
	}
	p.mu.Unlock()
	if now.Before(last.until) {
		return last.published, last.err
	}
	result, _, _ := p.flights.Do(id, func() (any, error) {
		next := p.lookUp(ctx, name, record)
		if next.err != nil && ok && last.err == nil {
			next.published = last.published
			next.err = nil
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.known == nil || len(p.known) >= maxPublications {
			p.known = map[string]publication{}
		}
		p.known[id] = next
		return next, nil
	})
	next := result.(publication)
	return next.published, next.err
}

// lookUp queries DNS. Verifiers may pick any of several records (RFC 6376, section 3.6.2.2), so all must match.
func (p *Publications) lookUp(ctx context.Context, name, record string) publication {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), publicationTimeout) // other messages share the result
	defer cancel()
	texts, err := p.Lookup(ctx, name)
	switch {
	case err != nil && !errors.Is(err, dkim.ErrNoRecord):
		return publication{err: err, until: time.Now().Add(recheckMissing)}
	case len(texts) == 0 || slices.ContainsFunc(texts, func(text string) bool { return dkim.CompareRecords(text, record) != nil }):
		return publication{until: time.Now().Add(recheckMissing)}
	}
	return publication{published: true, until: time.Now().Add(recheckPublished)}
}

// RecheckStaged makes the next message look up each staged key again.
func (r *Rules) RecheckStaged() {
	for i := range r.Signers {
		if p := r.Signers[i].Staged; p != nil {
			p.mu.Lock()
			for id, x := range p.known {
				p.known[id] = publication{published: x.published, err: x.err}
			}
			p.mu.Unlock()
		}
	}
}

// isUsable reports whether the signature is not staged, or its key is published.
func (s *plannedSignature) isUsable(ctx context.Context) (bool, error) {
	if s.staged == nil {
		return true, nil
	}
	return s.staged.has(ctx, &s.Signature)
}

// dropUnpublished removes the staged signatures whose keys are not known to be published. If a failed lookup would
// leave a domain without any signature, it defers the message, which might otherwise fail DMARC.
func dropUnpublished(ctx context.Context, list []plannedSignature) ([]plannedSignature, error) {
	var unknown map[string]error // by domain
	list = slices.DeleteFunc(list, func(s plannedSignature) bool {
		usable, err := s.isUsable(ctx)
		if err != nil {
			if unknown == nil {
				unknown = map[string]error{}
			}
			unknown[s.Domain] = err
		}
		return !usable
	})
	for domain, err := range unknown {
		if !slices.ContainsFunc(list, func(s plannedSignature) bool { return s.Domain == domain }) {
			return nil, &PrepareError{
				mail.Reply{
					Code: 451, Enhanced: "4.4.3", Text: "temporary DNS failure while checking that the staged DKIM key of " + domain + " is published",
				}, err,
			}
		}
	}
	return list, nil
}
