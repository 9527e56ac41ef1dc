package outgoing

import (
	"context"
	"errors"
	"fmt"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/security/dkim"
)

// Sealer configures an ARC seal. The embedded Signer supplies the condition and the key.
type Sealer struct {
	Signer
	// Servers lists the authserv-ids whose Authentication-Results are trusted. The first is our own, and
	// appears in the seal.
	Servers []string
	// Lookup fetches the public keys of earlier seals.
	Lookup dkim.TXTLookup
}

// seal is an ARC seal to be added, with the chain that the message arrived with.
type seal struct {
	plannedSignature
	*Sealer
	chain dkim.Chain
	// original is the header before our changes, which earlier seals cover.
	original header.Header
	// body is the hash of the original body in the chain's canonicalization, or nil if the body is unchanged.
	body []byte
}

// selectSeal returns the seal of the first matching Sealer. It returns nil if none matches or the chain cannot
// be extended.
func (r *Rules) selectSeal(d *draft) (*seal, error) {
	for i := range r.Sealers {
		s := &r.Sealers[i]
		c, ok, err := s.planSignature(d)
		if err != nil {
			return nil, fmt.Errorf("cannot prepare the ARC seal: %w", err)
		}
		if !ok {
			continue
		}
		newSeal := &seal{plannedSignature: c, Sealer: s, original: d.header}
		if err := newSeal.readArrivedChain(d); err != nil {
			return nil, err
		}
		if !newSeal.chain.Sealable() {
			return nil, nil
		}
		return newSeal, nil
	}
	return nil, nil
}

// readArrivedChain reads the ARC chain that the message arrived with. If the message was edited or converted,
// it rereads the stored original: a seal attests to the chain's validity on arrival (RFC 8617, section 5.1),
// before our changes.
func (s *seal) readArrivedChain(d *draft) error {
	if d.stored.open == nil {
		if d.original != nil {
			s.original = d.original
		}
		s.chain = dkim.ReadChain(s.original)
		return nil
	}
	content, err := d.stored.open()
	if err != nil {
		return err
	}
	defer func() { _ = content.Close() }()
	stored := draft{Content: content}
	if err := stored.loadHeader(); err != nil {
		return err
	}
	s.original = stored.header
	s.chain = dkim.ReadChain(stored.header)
	form, ok := s.chain.BodyCanonicalization()
	if !ok {
		return nil
	}
	body := dkim.NewBodyHasher(form)
	if _, err := stored.source.WriteTo(body); err != nil {
		return fmt.Errorf("cannot read the message content: %w", err)
	}
	s.body = body.Sum()
	return nil
}

// bodyForms returns the canonicalizations in which the seal needs the hash of the outgoing body.
func (s *seal) bodyForms() []dkim.Canonicalization {
	forms := []dkim.Canonicalization{s.Signature.Canon.Body}
	if form, ok := s.chain.BodyCanonicalization(); ok && s.body == nil {
		forms = append(forms, form)
	}
	return forms
}

// buildSet verifies the existing chain and returns the new ARC set for header h. sums holds the hashes of the
// outgoing body.
func (s *seal) buildSet(ctx context.Context, h header.Header, sums map[dkim.Canonicalization][]byte, d *draft) (header.Header, error) {
	body := s.body
	if form, ok := s.chain.BodyCanonicalization(); ok && body == nil {
		body = sums[form]
	}
	found, reason, err := s.chain.Verify(ctx, s.original, body, s.Lookup, d.Now)
	if err != nil {
		return nil, &PrepareError{mail.Reply{Code: 451, Enhanced: "4.4.3", Text: "temporary failure looking up a key of the message's ARC chain"}, err}
	}
	// Extend the outgoing chain, from which fields may have been removed.
	out := dkim.ReadChain(h)
	if left, broken := out.CheckStructure(); left != dkim.ChainPass {
		found = left
		reason = broken
	}
	set, err := out.Seal(h, found, sums[s.Signature.Canon.Body], s.Servers[0], dkim.TrustedAuthResults(s.original, s.Servers), s.Signature, d.Now)
	switch {
	case errors.Is(err, dkim.ErrNoAuthor): // From was removed
		return nil, nil
	case err != nil:
		return nil, signingError(s.plannedSignature.name, err)
	}
	d.chainErr = reason
	return set, nil
}
