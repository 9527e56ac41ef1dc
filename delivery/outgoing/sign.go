package outgoing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/taint"
	"quorumta/security/dkim"
)

// Keys caches DKIM private keys by file name.
type Keys = dkim.KeyFileCache[*dkim.Key]

// SignerVariableGroups returns the groups of policy variables that a Signer's expressions may use: those that are the same
// for all recipients of a message.
func SignerVariableGroups() []string { return []string{"client", "sender", "message", "from"} }

// Signer configures one DKIM signature.
type Signer struct {
	Name string
	// If, unless nil, is the condition for signing.
	If *policy.Condition
	// OwnAuthorsOnly withholds a signature of the author's domain from untrusted mail, whose From header may be forged.
	OwnAuthorsOnly bool
	// A nil Domain means the author's domain, and a nil Identity omits the i= tag. Key yields the key file's
	// path, relative to Directory.
	Domain, Selector, Identity, Key *policy.Text
	Keys                            *Keys
	Directory                       string
	// Optional skips the signature if the key file does not exist.
	Optional bool
	// Staged, unless nil, skips the signature until its key is published in DNS.
	Staged         *Publications
	Canon          dkim.CanonPair
	Sign, Oversign []string
	Expire         time.Duration
}

// plannedSignature is a Signer evaluated for one message.
type plannedSignature struct {
	dkim.Signature
	name   string
	staged *Publications
}

// keyNames returns the DNS names of the signatures' keys (RFC 6376, section 3.6.2.1), separated by spaces.
func keyNames(list []plannedSignature) string {
	names := make([]string, len(list))
	for i := range list {
		names[i] = list[i].Selector + "._domainkey." + list[i].Domain
	}
	return strings.Join(names, " ")
}

// selectSignatures returns the DKIM signatures to add to d.
func (r *Rules) selectSignatures(d *draft) ([]plannedSignature, error) {
	var list []plannedSignature
	for i := range r.Signers {
		c, ok, err := r.Signers[i].planSignature(d)
		if err != nil {
			return nil, fmt.Errorf("cannot prepare the DKIM signature: %w", err)
		}
		if ok {
			list = append(list, c)
		}
	}
	return list, nil
}

// SignsDSN reports whether one of our DSNs with the given From address would get a signature of the author's
// domain or of a domain above it. A rule that fails, for example because its key is missing, signs nothing.
func (r *Rules) SignsDSN(author mail.Address) bool {
	author.Domain = strings.ToLower(author.Domain)
	input := &policy.Input{IsDSN: true, Recipients: 1}
	input.Author = func() mail.Address { return author }
	for i := range r.Signers {
		if matches, err := r.Signers[i].If.Eval(input); err != nil || !matches {
			continue
		}
		if c, ok, err := r.Signers[i].evaluate(input); err == nil && ok && strings.HasSuffix("."+author.Domain, "."+c.Domain) {
			if usable, err := c.isUsable(context.Background()); usable || err != nil { // after a failed lookup, the DSN waits
				return true
			}
		}
	}
	return false
}

// planSignature returns the signature for d, or false if the signer does not apply.
func (s *Signer) planSignature(d *draft) (plannedSignature, bool, error) {
	input := d.policyVariables()
	var c plannedSignature
	matches, err := s.If.Eval(input)
	if err == nil && matches && d.loadHeader() == nil {
		if d.header.Get("From") == "" {
			return c, false, nil // From is required for signing (RFC 6376, section 5.4)
		}
		if s.wouldAuthenticateUntrusted(d, input) {
			return c, false, nil
		}
		c, matches, err = s.evaluate(input)
	}
	if d.err != nil { // the header could not be read
		return c, false, d.err
	}
	if err != nil {
		return c, false, signingError(s.Name, err)
	}
	return c, matches, nil
}

// evaluate evaluates the signer's expressions and loads its key. It returns false if an optional key is
// missing or the domain is empty.
func (s *Signer) evaluate(f *policy.Input) (plannedSignature, bool, error) {
	c := plannedSignature{name: s.Name, staged: s.Staged, Canon: s.Canon, Sign: s.Sign, Oversign: s.Oversign, Expire: s.Expire}
	path, err := s.Key.EvalMarked(f)
	if err == nil {
		path, err = taint.SafePath(path)
	}
	if err != nil {
		return c, false, err
	}
	c.Key, err = s.ReadKey(path)
	if s.Optional && errors.Is(err, fs.ErrNotExist) {
		return c, false, nil
	}
	if err != nil {
		return c, false, err
	}
	domain := ""
	if s.Domain == nil {
		domain = f.Author().Domain
	} else {
		domain, err = s.Domain.Eval(f)
		if err != nil {
			return c, false, err
		}
	}
	if domain == "" {
		return c, false, nil // no domain to sign for, as in a message without an author
	}
	// d= must be in ASCII, like the DNS name (RFC 6376, section 3.5).
	c.Domain, err = (mail.Address{Local: "x", Domain: strings.ToLower(domain)}).HostName()
	if err != nil {
		return c, false, fmt.Errorf("invalid signing domain %q: %w", domain, err)
	}
	c.Selector, err = s.Selector.Eval(f)
	if err != nil {
		return c, false, err
	}
	c.Selector = strings.ToLower(c.Selector)
	c.Identity, err = s.Identity.Eval(f)
	return c, true, err
}

// ReadKey loads the key at a path that an expression produced. It rejects ".." elements, so that the path
// cannot escape its directory.
func (s *Signer) ReadKey(path string) (*dkim.Key, error) {
	if path == "" {
		return nil, fmt.Errorf("the signing key's file name is empty: %w", fs.ErrNotExist)
	}
	for part := range strings.SplitSeq(path, "/") {
		if part == ".." {
			return nil, fmt.Errorf(`the signing key's path %q must not contain a ".." component`, path)
		}
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.Directory, path)
	}
	return s.Keys.Get(path)
}

// maxBufferedBody is the size of the largest body that is kept in memory between hashing and sending.
const maxBufferedBody = 64 << 10

// sign returns the ARC set and DKIM signatures to prepend to the header. It reads the body once, and buffers
// it in f if it is small.
func (d *draft) sign(ctx context.Context, list []plannedSignature, s *seal, f *Prepared) (header.Header, error) {
	var forms []dkim.Canonicalization
	for i := range list {
		forms = append(forms, list[i].Canon.Body)
	}
	if s != nil {
		forms = append(forms, s.bodyForms()...)
	}
	sums, err := d.hashBody(forms, f)
	if err != nil {
		return nil, err
	}
	var fields header.Header
	for i := range list {
		field, err := list[i].Field(d.header, sums[list[i].Canon.Body], d.Now)
		if err != nil {
			return nil, signingError(list[i].name, err)
		}
		fields = append(fields, field)
	}
	if s == nil {
		return fields, nil
	}
	// The seal also covers the DKIM signatures (RFC 8617, section 4.1.2).
	set, err := s.buildSet(ctx, append(fields[:len(fields):len(fields)], d.header...), sums, d)
	return append(set, fields...), err
}

// hashBody reads the body once and returns its hash in each canonicalization. It buffers a small body in f.
func (d *draft) hashBody(forms []dkim.Canonicalization, f *Prepared) (map[dkim.Canonicalization][]byte, error) {
	bodies := map[dkim.Canonicalization]*dkim.BodyHasher{}
	var writers []io.Writer
	for _, form := range forms {
		if bodies[form] == nil {
			bodies[form] = dkim.NewBodyHasher(form)
			writers = append(writers, bodies[form])
		}
	}
	f.whole = d.Size-d.headerBytes <= maxBufferedBody
	if f.whole {
		buffered := bytes.NewBuffer(make([]byte, 0, max(0, d.Size-d.headerBytes)+bytes.MinRead))
		writers = append(writers, buffered)
		defer func() { f.body = buffered.Bytes() }()
	}
	if _, err := d.source.WriteTo(io.MultiWriter(writers...)); err != nil {
		return nil, fmt.Errorf("cannot read the message content: %w", err)
	}
	sums := map[dkim.Canonicalization][]byte{}
	for form, b := range bodies {
		sums[form] = b.Sum()
	}
	return sums, nil
}
