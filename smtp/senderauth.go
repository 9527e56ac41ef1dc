package smtp

import (
	"context"
	"io"
	"net/netip"

	"quorumta/internal/security/mailauth/authresults"
	"quorumta/mail"
)

// senderAuth computes SPF, DKIM and DMARC results for one inbound message on demand. Its session owns it.
type senderAuth struct {
	checker *authresults.Checker
	ip      netip.Addr
	helo    string
	sender  mail.Address

	ctx     context.Context
	open    func() (io.Reader, error)
	spf     *authresults.SPF
	results *authresults.Results
	err     error
}

// newSenderAuth returns the authentication state for a message, or nil if c is nil. sender is the address as
// the client gave it.
func newSenderAuth(c *authresults.Checker, ip netip.Addr, helo string, sender mail.Address) *senderAuth {
	if c == nil {
		return nil
	}
	return &senderAuth{checker: c, ip: ip, helo: helo, sender: sender}
}

// SPF returns the SPF result, checking it on first use.
func (m *senderAuth) SPF(ctx context.Context) string {
	if m.spf == nil {
		spf := m.checker.SPF(ctx, m.ip, m.helo, m.sender)
		m.spf = &spf
	}
	return m.spf.Result
}

// Arrived supplies the received message. open must return it unedited.
func (m *senderAuth) Arrived(ctx context.Context, open func() (io.Reader, error)) {
	m.ctx, m.open = ctx, open
}

// Asked reports whether Results has been computed.
func (m *senderAuth) Asked() bool { return m.results != nil }

// Results returns all authentication results, computing them on first use. Arrived must have been called.
func (m *senderAuth) Results() (*authresults.Results, error) {
	if m.results != nil || m.err != nil {
		return m.results, m.err
	}
	m.SPF(m.ctx)
	content, err := m.open()
	if err == nil {
		m.results, err = m.checker.Message(m.ctx, content, *m.spf)
	}
	m.err = err
	return m.results, err
}

// Domains returns the domains with a valid DKIM signature (dkim.domains).
func (m *senderAuth) Domains() ([]string, error) {
	r, err := m.Results()
	if err != nil {
		return nil, err
	}
	return r.Domains(), nil
}

// DMARC returns the DMARC result (dmarc.result).
func (m *senderAuth) DMARC() (string, error) {
	r, err := m.Results()
	if err != nil {
		return "", err
	}
	return r.DMARC.Result, nil
}

// Wanted returns the policy of the author's domain for failing mail (dmarc.policy).
func (m *senderAuth) Wanted() (string, error) {
	r, err := m.Results()
	if err != nil {
		return "", err
	}
	return r.DMARC.Policy, nil
}
