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

	"quorumta/internal/dns"
	"quorumta/internal/security/mailauth/arc"
	"quorumta/internal/security/mailauth/canon"
	"quorumta/internal/security/mailauth/dkim"
	"quorumta/mail/header"
)

const (
	// mostHeader is the longest header that is looked at, in octets.
	mostHeader = 1 << 20
	// mostSignatures is how many signatures of DKIM are looked at, from the top: those
	// that were made last.
	mostSignatures = 10
)

// Message judges a message by its content, which is read once, to its end. spf is what SPF has
// said of the client. The error is that of the content; or header.ErrTooLong, of a message that
// should be refused.
func (c *Checker) Message(ctx context.Context, content io.Reader, spf SPF) (*Results, error) {
	r, _ := c.readers.Get().(*bufio.Reader)
	if r == nil {
		r = bufio.NewReaderSize(nil, 32<<10)
	}
	defer func() {
		r.Reset(nil)
		c.readers.Put(r)
	}()
	r.Reset(struct{ io.Reader }{content}) // one that writes itself would take a buffer of its own
	h, err := header.Read(r, mostHeader)
	if err != nil {
		return nil, fmt.Errorf("cannot read the header: %w", err)
	}
	m := &message{ask: c.o.Resolver.Clients(), time: c.o.Time, now: c.o.Now(), header: h, chain: arc.Read(h)}
	bounded, cancel := context.WithTimeout(ctx, c.o.Time)
	defer cancel()
	keys := m.begin(bounded)
	if err := m.hash(r); err != nil {
		cancel()
		keys.Wait()
		return nil, fmt.Errorf("cannot read the content of the message: %w", err)
	}
	keys.Wait()
	results := &Results{Hostname: c.o.Hostname, SPF: spf, DKIM: m.verify(), ARC: m.custody(ctx)}
	results.DMARC = m.author(ctx, results)
	return results, nil
}

// message is one that is being judged.
type message struct {
	ask dns.Clients
	// time is how long the DNS may take for the signatures, for each author and for the
	// chain. None takes it from another: else silent servers of the sender's would keep
	// those of a domain that it claims from saying no.
	time   time.Duration
	now    time.Time
	header header.Header
	chain  arc.Chain
	signed []signed
	sums   map[canon.Form][]byte
}

// signed is a signature of DKIM, and what the DNS says of its key.
type signed struct {
	*dkim.Received
	err     error // it is none that could hold
	records []string
	silent  error // the DNS does not tell
}

// begin reads the signatures, and asks for their keys while the body is read.
func (m *message) begin(ctx context.Context) *sync.WaitGroup {
	var asked sync.WaitGroup
	fields := m.header.All("DKIM-Signature")
	m.signed = make([]signed, min(len(fields), mostSignatures))
	for i := range m.signed {
		s := &m.signed[i]
		if s.Received, s.err = dkim.Parse(fields[i]); s.err != nil {
			continue
		}
		asked.Go(func() { s.records, s.silent = m.texts(ctx, dkim.RecordName(s.Selector, s.Domain)) })
	}
	return &asked
}

// texts asks for TXT records; that there are none is no error.
func (m *message) texts(ctx context.Context, name string) ([]string, error) {
	records, err := m.ask.Texts(ctx, name)
	if errors.Is(err, dns.ErrNotFound) || errors.Is(err, dns.ErrNoData) {
		return nil, nil
	}
	return records, err
}

// hash reads the body, and hashes it in the forms that signatures need.
func (m *message) hash(r io.Reader) error {
	bodies := map[canon.Form]*canon.Body{}
	var into []io.Writer
	need := func(f canon.Form) {
		if bodies[f] == nil {
			bodies[f] = canon.NewBody(f)
			into = append(into, bodies[f])
		}
	}
	for _, s := range m.signed {
		if s.err == nil {
			need(s.Body())
		}
	}
	if form, ok := m.chain.Body(); ok {
		need(form)
	}
	if _, err := io.Copy(io.MultiWriter(into...), r); err != nil {
		return err
	}
	m.sums = map[canon.Form][]byte{}
	for form, body := range bodies {
		m.sums[form] = body.Sum()
	}
	return nil
}

// verify is what comes of the signatures.
func (m *message) verify() []Signature {
	var all []Signature
	for _, s := range m.signed {
		found := Signature{Domain: s.Domain, Selector: s.Selector, Algorithm: start(s.Algorithm, 20), Start: start(s.Value, 8)}
		err := s.err
		if err == nil && s.silent == nil {
			err = s.Verify(m.header, m.sums[s.Body()], s.records, m.now)
		}
		switch {
		case s.silent != nil:
			found.Result, found.Reason = TempError, dns.Reason(s.silent)
		case err == nil:
			found.Result = Pass
		case errors.Is(err, dkim.ErrPart):
			found.Result, found.Reason = Policy, err.Error()
		case errors.Is(err, dkim.ErrBadSignature), errors.Is(err, dkim.ErrBodyChanged):
			found.Result, found.Reason = Fail, err.Error()
		default:
			found.Result, found.Reason = PermError, err.Error()
		}
		all = append(all, found)
	}
	return all
}

// start is the beginning of a text.
func start(s string, most int) string { return s[:min(len(s), most)] }

// custody is the state of the chain of ARC.
func (m *message) custody(ctx context.Context) ARC {
	lookup := func(ctx context.Context, name string) ([]string, error) {
		records, err := m.texts(ctx, name)
		if err == nil && len(records) == 0 {
			return nil, arc.ErrNoRecord
		}
		return records, err
	}
	ctx, cancel := context.WithTimeout(ctx, m.time)
	defer cancel()
	form, _ := m.chain.Body()
	found := ARC{Domain: m.chain.Sealer()}
	status, why, err := m.chain.Verify(ctx, m.header, m.sums[form], lookup, m.now)
	found.Result = string(status)
	if err != nil {
		found.Result, why = TempError, errors.New(dns.Reason(err))
	}
	if why != nil {
		found.Reason = why.Error()
	}
	return found
}

// Domains are those whose signature holds, each once, in the order of the signatures: the
// fact dkim.domains.
func (r *Results) Domains() []string {
	var domains []string
	for _, s := range r.DKIM {
		if s.Result == Pass && !slices.Contains(domains, s.Domain) {
			domains = append(domains, s.Domain)
		}
	}
	return domains
}
