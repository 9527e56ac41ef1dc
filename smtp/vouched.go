package smtp

import (
	"context"
	"io"
	"net/netip"

	"quorumta/internal/security/mailauth/authresults"
	"quorumta/mail"
)

// vouchedMessage is a message that comes in, from MAIL on. It belongs to its session.
type vouchedMessage struct {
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

// newVouched is a message of a client, with the sender as the client has said it; nil where there is
// no checker.
func newVouched(c *authresults.Checker, ip netip.Addr, helo string, sender mail.Address) *vouchedMessage {
	if c == nil {
		return nil
	}
	return &vouchedMessage{checker: c, ip: ip, helo: helo, sender: sender}
}

// SPF is what the sender's domain says of the client.
func (m *vouchedMessage) SPF(ctx context.Context) string {
	if m.spf == nil {
		spf := m.checker.SPF(ctx, m.ip, m.helo, m.sender)
		m.spf = &spf
	}
	return m.spf.Result
}

// Arrived says that the content is here. open reads it as it came.
func (m *vouchedMessage) Arrived(ctx context.Context, open func() (io.Reader, error)) {
	m.ctx, m.open = ctx, open
}

// Asked reports whether somebody has asked for results.
func (m *vouchedMessage) Asked() bool { return m.results != nil }

// Results are all that is found of a message that has arrived.
func (m *vouchedMessage) Results() (*authresults.Results, error) {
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

// Domains are those whose signature holds: dkim.domains.
func (m *vouchedMessage) Domains() ([]string, error) {
	r, err := m.Results()
	if err != nil {
		return nil, err
	}
	return r.Domains(), nil
}

// DMARC is what the author's domain says: dmarc.result.
func (m *vouchedMessage) DMARC() (string, error) {
	r, err := m.Results()
	if err != nil {
		return "", err
	}
	return r.DMARC.Result, nil
}

// Wanted is what the author's domain wants done with mail that fails: dmarc.policy.
func (m *vouchedMessage) Wanted() (string, error) {
	r, err := m.Results()
	if err != nil {
		return "", err
	}
	return r.DMARC.Policy, nil
}
