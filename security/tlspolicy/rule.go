package tlspolicy

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"quorumta/internal/textutil"
	"quorumta/security/mtasts"
	"quorumta/security/tlsrpt"
)

// level is the security level required of a connection, in ascending order.
type level uint8

const (
	plain         level = iota // TLS is not used
	opportunistic              // TLS if it works
	encrypted                  // TLS is required
	verified                   // TLS with a certificate verified by WebPKI
	authenticated              // TLS with a certificate verified by TLSA records
)

var levels = map[Mode]level{Off: plain, Try: opportunistic, Require: encrypted, Verify: verified}

// Rule holds the TLS requirements for connections to one host.
type Rule struct {
	policy *Policy
	host   string
	level  level
	dane   DANEPolicy
}

// UseTLS reports whether to use TLS if the server offers it.
func (r *Rule) UseTLS() bool { return r.level != plain }

// RequiresTLS reports whether TLS is mandatory.
func (r *Rule) RequiresTLS() bool { return r.level > opportunistic }

// StricterThanRouter reports whether the domain or the sender requires more than the router does. A host that
// fails such a rule may still be usable for other mail.
func (r *Rule) StricterThanRouter() bool { return r.level > levels[r.policy.Mode] }

// RequiresAuth reports whether the server must be authenticated, by WebPKI or DANE.
func (r *Rule) RequiresAuth() bool { return r.level >= verified }

// Config returns a copy of base that verifies the server as the rule requires. Unverified TLS still protects
// against passive eavesdropping (RFC 7435).
func (r *Rule) Config(base *tls.Config) *tls.Config {
	cfg := base.Clone()
	if cfg == nil {
		cfg = &tls.Config{}
	}
	cfg.MinVersion = max(cfg.MinVersion, tls.VersionTLS12)
	if r.level == authenticated {
		return r.dane.Config(cfg, r.policy.checker.now)
	}
	cfg.ServerName = r.host
	cfg.InsecureSkipVerify = r.level != verified
	return cfg
}

// AllowsResumption reports whether a TLS session may be resumed, in which case the server presents no
// certificate. For WebPKI, crypto/tls rechecks the original certificate's name and expiry. DANE, and reports
// on an MTA-STS policy in testing mode, need the current certificate.
func (r *Rule) AllowsResumption() bool {
	return r.level == verified || (r.level < verified && r.policy.sts == nil)
}

// Verification returns how the server is verified, for the delivery history: "dane", "verified" or
// "unverified".
func (r *Rule) Verification() string {
	switch r.level {
	case authenticated:
		return "dane"
	case verified:
		return "verified"
	}
	return "unverified"
}

// CheckRequireTLS returns a Rejection if the sender specified REQUIRETLS and the server has not offered that
// extension over TLS, and nil otherwise.
func (r *Rule) CheckRequireTLS(offered bool) *Rejection {
	if r.policy.Sender != RequireTLS || offered {
		return nil
	}
	// RFC 8689, section 4.2.1.
	return &Rejection{Text: "the sender requires REQUIRETLS, which the host does not offer", Permanent: true, Enhanced: "5.7.30"}
}

// IsVerificationError reports whether a handshake error was caused by certificate verification, either WebPKI or DANE.
func IsVerificationError(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(*daneError))
}

// Reject returns the Rejection for a session that did not meet the rule's TLS requirements.
func (r *Rule) Reject(text string) *Rejection { return r.policy.rejection(text) }

// Endpoints holds the local and remote IP addresses of a connection, for TLS reports.
type Endpoints struct{ Local, Remote string }

// ErrNotOffered is passed to RecordSession if the server does not offer STARTTLS.
var ErrNotOffered = errors.New("STARTTLS is not offered")

// RecordSession records a session for TLS reports. state is nil if TLS was not established. err is the TLS failure,
// even if the mail was then sent in plaintext. roots are the WebPKI roots, or nil for the system's.
func (r *Rule) RecordSession(endpoints Endpoints, state *tls.ConnectionState, err error, roots *x509.CertPool) {
	p := r.policy
	if p.checker == nil || p.checker.RecordSession == nil || p.Domain == "" || r.level == plain || p.Sender == TLSOptional {
		return // RFC 8460, section 5.3: sessions that ignore policies are not counted
	}
	noPolicy := true
	if r.dane.Kind != DANENone {
		noPolicy = false
		r.countUnderPolicy(r.tlsaPolicy(), endpoints, err)
	}
	if p.stsErr != nil {
		noPolicy = false
		r.countUnderPolicy(p.stsPolicy(), endpoints, p.stsErr)
	}
	if p.sts != nil {
		noPolicy = false
		if !errors.As(err, new(*daneError)) { // after a DANE failure, the MTA-STS outcome is unknown
			r.countUnderPolicy(p.stsPolicy(), endpoints, r.stsOutcome(state, err, roots))
		}
	}
	if noPolicy {
		r.countUnderPolicy(tlsrpt.Policy{Type: tlsrpt.NoPolicy, Domain: p.Domain}, endpoints, err)
	}
}

// errHostNotAllowed means that the host matches no mx pattern of the MTA-STS policy.
var errHostNotAllowed = errors.New("the MX host is not listed in the MTA-STS policy")

// stsOutcome returns the error, if any, that MTA-STS finds in a session. This lets reports cover policies that
// are in testing mode or that DANE overrides.
func (r *Rule) stsOutcome(state *tls.ConnectionState, err error, roots *x509.CertPool) error {
	switch {
	case !r.policy.sts.Allows(r.host):
		return errHostNotAllowed
	case state == nil || len(state.PeerCertificates) == 0:
		return err
	}
	return r.Verify(state, roots)
}

// Verify checks the server's certificate against the WebPKI roots and the host name, regardless of the rule's
// level.
func (r *Rule) Verify(state *tls.ConnectionState, roots *x509.CertPool) error {
	if len(state.PeerCertificates) == 0 || r.host == "" {
		return errors.New("cannot verify the server: it presented no certificate, or there is no host name to check the certificate against")
	}
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: r.policy.checker.now(), DNSName: r.host}
	for _, c := range state.PeerCertificates[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := state.PeerCertificates[0].Verify(o)
	return err
}

// countUnderPolicy records a session, failed if err is non-nil, under one policy.
func (r *Rule) countUnderPolicy(policy tlsrpt.Policy, endpoints Endpoints, err error) {
	s := tlsrpt.Session{Domain: r.policy.Domain, Policy: policy}
	if err != nil {
		s.Failed = &tlsrpt.Failure{
			Result: resultOf(err), SendingIP: endpoints.Local, ReceivingIP: endpoints.Remote, MXHost: r.host, Reason: reasonOf(err),
		}
	}
	r.policy.checker.RecordSession(s)
}

// countRejection records a failure for a session that the policy did not allow to start.
func (r *Rule) countRejection(policy tlsrpt.Policy, result tlsrpt.Result, reason string) {
	p := r.policy
	if p.checker == nil || p.checker.RecordSession == nil || p.Domain == "" {
		return
	}
	p.checker.RecordSession(tlsrpt.Session{Domain: p.Domain, Policy: policy, Failed: &tlsrpt.Failure{
		Result: result, MXHost: r.host, Reason: truncateReason(reason),
	}})
}

// resultOf returns the TLSRPT result type for an error (RFC 8460, section 4.3).
func resultOf(err error) tlsrpt.Result {
	var daneErr *daneError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.Is(err, ErrNotOffered):
		return tlsrpt.StartTLSNotSupported
	case errors.As(err, &daneErr):
		return tlsrpt.Result(daneErr.Result)
	case errors.Is(err, mtasts.ErrWebPKI):
		return tlsrpt.STSWebPKIInvalid
	case errors.Is(err, mtasts.ErrFetch):
		return tlsrpt.STSPolicyFetchError
	case errors.Is(err, mtasts.ErrBadPolicy), errors.Is(err, mtasts.ErrBadRecord):
		return tlsrpt.STSPolicyInvalid
	case errors.As(err, new(x509.HostnameError)):
		return tlsrpt.CertificateHostMismatch
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return tlsrpt.CertificateExpired
	case errors.As(err, new(x509.UnknownAuthorityError)), errors.As(err, &invalid):
		return tlsrpt.CertificateNotTrusted
	}
	return tlsrpt.ValidationFailure
}

// reasonOf returns a short failure reason for TLS reports. It omits dates and ports, so that equal failures
// are aggregated.
func reasonOf(err error) string {
	var daneErr *daneError
	var alert tls.AlertError
	var network *net.OpError
	switch result := resultOf(err); {
	case result == tlsrpt.StartTLSNotSupported, result == tlsrpt.CertificateExpired:
		return ""
	case errors.As(err, &daneErr):
		return truncateReason(daneErr.Text)
	case errors.As(err, &alert):
		return fmt.Sprintf("TLS alert %d", uint8(alert))
	case errors.As(err, &network):
		return truncateReason(network.Op + ": " + network.Err.Error())
	}
	return truncateReason(err.Error())
}

// truncateReason limits a failure reason to 120 bytes.
func truncateReason(s string) string {
	const maxLen = 120
	return textutil.FirstBytes(s, maxLen)
}
