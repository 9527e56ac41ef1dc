package authresults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"quorumta/dns"
	"quorumta/internal/textutil"
	"quorumta/mail/header"
	"quorumta/security/dkim"
)

const (
	// maxHeaderBytes limits the size of the header.
	maxHeaderBytes = 1 << 20
	// maxSignatures limits the DKIM signatures verified. They are taken from the top, so the newest come
	// first.
	maxSignatures = 10
)

// CheckMessage reads content to its end and evaluates DKIM, ARC and DMARC, given the client's SPF result. An error
// is either a read error or wraps header.ErrTooLong, in which case the message should be rejected.
func (c *Checker) CheckMessage(ctx context.Context, content io.Reader, spf SPF) (*Results, error) {
	r, _ := c.readers.Get().(*bufio.Reader)
	if r == nil {
		r = bufio.NewReaderSize(nil, 32<<10)
	}
	defer func() {
		r.Reset(nil)
		c.readers.Put(r)
	}()
	r.Reset(struct{ io.Reader }{content}) // hide WriteTo, which would allocate its own buffer
	h, err := header.Read(r, maxHeaderBytes)
	if err != nil {
		return nil, fmt.Errorf("cannot read the header: %w", err)
	}
	m := &message{resolver: c.o.Resolver.ForClients(), timeout: c.o.Timeout, now: c.o.Now(), header: h, chain: dkim.ReadChain(h)}
	timeoutCtx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	keys := m.startKeyLookups(timeoutCtx)
	if err := m.hashBody(r); err != nil {
		cancel()
		keys.Wait()
		return nil, fmt.Errorf("cannot read the content of the message: %w", err)
	}
	keys.Wait()
	results := &Results{Hostname: c.o.Hostname, SPF: spf, DKIM: m.verifyDKIM(), ARC: m.verifyARC(ctx)}
	results.DMARC = m.checkDMARC(ctx, results)
	return results, nil
}

// message holds the state of one evaluation.
type message struct {
	resolver dns.ClientResolver
	// timeout limits the DNS lookups for DKIM, for each From domain and for ARC separately. With a shared
	// limit, a forger's unresponsive servers could use up the time needed to fetch the victim domain's DMARC
	// policy.
	timeout    time.Duration
	now        time.Time
	header     header.Header
	chain      dkim.Chain
	signatures []pendingSignature
	bodyHashes map[dkim.Canonicalization][]byte
}

// pendingSignature is a DKIM signature and the result of its key lookup.
type pendingSignature struct {
	*dkim.ReceivedSignature
	err       error // parse error
	records   []string
	lookupErr error // temporary DNS failure
}

// startKeyLookups parses the DKIM signatures and looks up their keys in the background. Wait on the result
// before reading m.signed's records.
func (m *message) startKeyLookups(ctx context.Context) *sync.WaitGroup {
	var wg sync.WaitGroup
	fields := m.header.All("DKIM-Signature")
	m.signatures = make([]pendingSignature, min(len(fields), maxSignatures))
	for i := range m.signatures {
		s := &m.signatures[i]
		s.ReceivedSignature, s.err = dkim.ParseSignature(fields[i])
		if s.err != nil {
			continue
		}
		wg.Go(func() { s.records, s.lookupErr = m.lookupTXT(ctx, dkim.RecordName(s.Selector, s.Domain)) })
	}
	return &wg
}

// lookupTXT returns the TXT records of name. A negative answer is not an error.
func (m *message) lookupTXT(ctx context.Context, name string) ([]string, error) {
	records, err := m.resolver.LookupTXT(ctx, name)
	if errors.Is(err, dns.ErrNotFound) || errors.Is(err, dns.ErrNoData) {
		return nil, nil
	}
	return records, err
}

// hashBody reads the body and hashes it in each canonicalization that a signature needs.
func (m *message) hashBody(r io.Reader) error {
	bodies := map[dkim.Canonicalization]*dkim.BodyHasher{}
	var writers []io.Writer
	need := func(f dkim.Canonicalization) {
		if bodies[f] == nil {
			bodies[f] = dkim.NewBodyHasher(f)
			writers = append(writers, bodies[f])
		}
	}
	for i := range m.signatures {
		s := &m.signatures[i] // not a copy, because the key lookups are still writing their fields
		if s.err == nil {
			need(s.BodyCanonicalization())
		}
	}
	if form, ok := m.chain.BodyCanonicalization(); ok {
		need(form)
	}
	if _, err := io.Copy(io.MultiWriter(writers...), r); err != nil {
		return err
	}
	m.bodyHashes = map[dkim.Canonicalization][]byte{}
	for form, body := range bodies {
		m.bodyHashes[form] = body.Sum()
	}
	return nil
}

// verifyDKIM returns the result of each DKIM signature.
func (m *message) verifyDKIM() []Signature {
	var all []Signature
	for _, s := range m.signatures {
		found := Signature{Domain: s.Domain, Selector: s.Selector, Algorithm: textutil.FirstBytes(s.Algorithm, 20), Start: textutil.FirstBytes(s.Value, 8)}
		err := s.err
		if err == nil && s.lookupErr == nil {
			err = s.Verify(m.header, m.bodyHashes[s.BodyCanonicalization()], s.records, m.now)
		}
		switch {
		case s.lookupErr != nil:
			found.Result = TempError
			found.Reason = dns.FailureReason(s.lookupErr)
		case err == nil:
			found.Result = Pass
		case errors.Is(err, dkim.ErrPartialBody):
			found.Result = Policy
			found.Reason = err.Error()
		case errors.Is(err, dkim.ErrBadSignature), errors.Is(err, dkim.ErrBodyChanged):
			found.Result = Fail
			found.Reason = err.Error()
		default:
			found.Result = PermError
			found.Reason = err.Error()
		}
		all = append(all, found)
	}
	return all
}

// verifyARC validates the message's ARC chain.
func (m *message) verifyARC(ctx context.Context) ARC {
	lookup := func(ctx context.Context, name string) ([]string, error) {
		records, err := m.lookupTXT(ctx, name)
		if err == nil && len(records) == 0 {
			return nil, dkim.ErrNoRecord
		}
		return records, err
	}
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	form, _ := m.chain.BodyCanonicalization()
	found := ARC{Domain: m.chain.SealerDomain()}
	status, reason, err := m.chain.Verify(ctx, m.header, m.bodyHashes[form], lookup, m.now)
	found.Result = string(status)
	if err != nil {
		found.Result = TempError
		reason = errors.New(dns.FailureReason(err))
	}
	if reason != nil {
		found.Reason = reason.Error()
	}
	return found
}

// DKIMDomains returns the distinct domains with a valid DKIM signature, in header order. It is the policy variable
// dkim.domains.
func (r *Results) DKIMDomains() []string {
	var domains []string
	for _, s := range r.DKIM {
		if s.Result == Pass && !slices.Contains(domains, s.Domain) {
			domains = append(domains, s.Domain)
		}
	}
	return domains
}
