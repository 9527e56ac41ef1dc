package smtp

import (
	"context"
	"io"
	"net/netip"

	"quorumta/mail"
	"quorumta/security/authresults"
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
func (a *senderAuth) SPF(ctx context.Context) string {
	if a.spf == nil {
		spf := a.checker.CheckSPF(ctx, a.ip, a.helo, a.sender)
		a.spf = &spf
	}
	return a.spf.Result
}

// SetContent supplies the received message. open must return it unedited.
func (a *senderAuth) SetContent(ctx context.Context, open func() (io.Reader, error)) {
	a.ctx = ctx
	a.open = open
}

// HasResults reports whether Results has been computed.
func (a *senderAuth) HasResults() bool { return a.results != nil }

// Results returns all authentication results, computing them on first use. Arrived must have been called.
func (a *senderAuth) Results() (*authresults.Results, error) {
	if a.results != nil || a.err != nil {
		return a.results, a.err
	}
	a.SPF(a.ctx)
	content, err := a.open()
	if err == nil {
		a.results, err = a.checker.CheckMessage(a.ctx, content, *a.spf)
	}
	a.err = err
	return a.results, err
}

// DKIMDomains returns the domains with a valid DKIM signature (dkim.domains).
func (a *senderAuth) DKIMDomains() ([]string, error) {
	r, err := a.Results()
	if err != nil {
		return nil, err
	}
	return r.DKIMDomains(), nil
}

// DMARC returns the DMARC result (dmarc.result).
func (a *senderAuth) DMARC() (string, error) {
	r, err := a.Results()
	if err != nil {
		return "", err
	}
	return r.DMARC.Result, nil
}

// DMARCPolicy returns the policy of the author's domain for failing mail (dmarc.policy).
func (a *senderAuth) DMARCPolicy() (string, error) {
	r, err := a.Results()
	if err != nil {
		return "", err
	}
	return r.DMARC.Policy, nil
}
