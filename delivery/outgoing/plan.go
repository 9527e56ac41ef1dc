package outgoing

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
)

// ReturnPath returns the reverse-path that Prepare would choose for l. It does not read the content.
func (r *Rules) ReturnPath(in Input) (mail.Address, error) { return r.returnPath(&in) }

// HeaderPlan describes what Prepare would do to a message's header, apart from Input.Add and Input.Remove.
type HeaderPlan struct {
	// Rewritten lists the fields that rewrites and edits change or add, in their new form.
	Rewritten []string
	// Signatures describes each DKIM signature and the ARC seal. Equal descriptions mean equal parameters.
	Signatures []string
}

// PlanHeader applies the rules to the message without signing anything. It reads only the header of in.Content, and
// only if a rule needs it. Its errors are those of Prepare.
func (r *Rules) PlanHeader(ctx context.Context, in Input) (p HeaderPlan, err error) {
	d := draft{Input: in}
	signatures, arcSeal, err := r.applyRules(ctx, &d)
	if err != nil {
		return p, err
	}
	for _, field := range d.header {
		if d.changed && !slices.Contains(d.original, field) {
			p.Rewritten = append(p.Rewritten, strings.TrimSpace(string(field)))
		}
	}
	for i := range signatures {
		p.Signatures = append(p.Signatures, "DKIM "+signatures[i].describe())
	}
	if arcSeal != nil {
		p.Signatures = append(p.Signatures, "ARC "+arcSeal.plannedSignature.describe()+" servers="+strings.Join(arcSeal.Servers, ","))
	}
	return p, nil
}

// describe returns the parameters of the signature, with short hashes of the public key and the header lists.
func (s *plannedSignature) describe() string {
	public, _ := x509.MarshalPKIXPublicKey(s.Key.Public()) // the key's type was checked when it was parsed
	key := sha256.Sum256(public)
	form := sha256.Sum256(fmt.Append(nil, s.Sign, s.Oversign, s.Canon))
	text := fmt.Sprintf("d=%s s=%s key=%x headers=%x", s.Domain, s.Selector, key[:4], form[:4])
	if s.Identity != "" {
		text += " i=" + s.Identity
	}
	if s.Expire > 0 {
		text += " expire=" + s.Expire.String()
	}
	if s.staged != nil {
		text += " once published"
	}
	return text
}

// Author returns the From address that Prepare would give l.
func (r *Rules) Author(ctx context.Context, in Input) (mail.Address, error) {
	d := draft{Input: in}
	if err := r.changeHeader(ctx, &d); err != nil {
		return mail.Address{}, err
	}
	return d.policyVariables().Author(), d.err
}

// SigningKey is the public part of the key that a Signer uses for a message.
type SigningKey struct {
	Domain   string `json:"Domain"`
	Selector string `json:"Selector"`
	// Record is the text of the DNS record that publishes the key.
	Record string `json:"Record"`
	Staged bool   `json:"Staged"`
}

// SigningKey returns the key for a message with the variables f, regardless of the signer's condition. It returns
// false if the signer would skip the message.
func (s *Signer) SigningKey(f *policy.Input) (SigningKey, bool, error) {
	c, ok, err := s.evaluate(f)
	if err != nil || !ok {
		return SigningKey{}, false, err
	}
	return SigningKey{Domain: c.Domain, Selector: c.Selector, Record: c.Key.Record(), Staged: s.Staged != nil}, true, nil
}
