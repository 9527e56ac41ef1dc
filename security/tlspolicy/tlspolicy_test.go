package tlspolicy

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"quorumta/security/mtasts"
	"quorumta/security/tlsrpt"
)

// Policies have different classes exactly when they must not share connections.
func TestClass(t *testing.T) {
	hosts := []string{"mx1.example.com", "mx2.example.net", "mx2.example.net"}
	policy := func(mode mtasts.Mode, mx ...string) *mtasts.Policy { return &mtasts.Policy{Mode: mode, MX: mx} }
	for _, c := range []struct {
		p    Policy
		want string
	}{
		{Policy{Mode: Try}, ""},
		{Policy{Mode: Verify, DANE: DANEOff, Secure: true}, ""},
		{Policy{Mode: Try, DANE: DANEOn}, ""},
		{Policy{Mode: Try, DANE: DANEOn, Secure: true}, " dane"},
		{Policy{Mode: Try, DANE: DANERequire, Secure: true}, " dane-require"},
		{Policy{Mode: Try, DANE: DANERequire}, " dane-impossible"},
		{Policy{sts: policy(mtasts.Testing, "x.example")}, ""},
		{Policy{sts: policy(mtasts.Enforce, "*.example.com", "mx2.example.net")}, " sts"},
		{Policy{sts: policy(mtasts.Enforce, "*.example.com")}, " sts not:mx2.example.net"},
		{Policy{DANE: DANEOn, Secure: true, sts: policy(mtasts.Enforce, "*.example.com", "*.example.net")}, " dane sts"},
		{Policy{Sender: RequireTLS}, " requiretls"},
		{Policy{Sender: RequireTLS, sts: policy(mtasts.Testing, "mx1.example.com")}, " requiretls sts not:mx2.example.net"},
		{Policy{Sender: TLSOptional, Secure: true}, " tls-optional"},
	} {
		if got := c.p.KeySuffix(hosts); got != c.want {
			t.Errorf("%+v: %q, want %q", c.p, got, c.want)
		}
	}
}

// Sessions are not resumed if the current certificate is needed.
func TestAllowsResumption(t *testing.T) {
	tested := &Policy{sts: &mtasts.Policy{Mode: mtasts.Testing}}
	for _, c := range []struct {
		rule Rule
		want bool
	}{
		{Rule{policy: &Policy{}, level: opportunistic}, true},
		{Rule{policy: &Policy{}, level: encrypted}, true},
		{Rule{policy: &Policy{}, level: authenticated}, false},
		{Rule{policy: tested, level: opportunistic}, false},
		{Rule{policy: tested, level: verified}, true},
	} {
		if got := c.rule.AllowsResumption(); got != c.want {
			t.Errorf("AllowsResumption() of %+v = %t, want %t", c.rule, got, c.want)
		}
	}
}

// Errors map to the result types of RFC 8460, section 4.3, with reasons that omit ports and dates.
func TestErrorsMapToReportResults(t *testing.T) {
	refused := &url.Error{Op: "Get", URL: "https://mta-sts.example.com", Err: &net.OpError{
		Op: "dial", Net: "tcp", Addr: &net.TCPAddr{Port: 12345}, Err: errors.New("connection refused"),
	}}
	verification := func(err error) error { return &tls.CertificateVerificationError{Err: err} }
	for _, c := range []struct {
		err    error
		result tlsrpt.Result
		reason string
	}{
		{ErrNotOffered, tlsrpt.StartTLSNotSupported, ""},
		{&daneError{Result: resultTLSAInvalid, Text: "no match", Err: errors.New("at 12:00")}, tlsrpt.TLSAInvalid, "no match"},
		{verification(x509.CertificateInvalidError{Reason: x509.Expired, Detail: "current time 12:00"}), tlsrpt.CertificateExpired, ""},
		{verification(x509.CertificateInvalidError{Reason: x509.NotAuthorizedToSign}), tlsrpt.CertificateNotTrusted, "not authorized"},
		{verification(x509.UnknownAuthorityError{}), tlsrpt.CertificateNotTrusted, "unknown authority"},
		{verification(x509.HostnameError{Certificate: &x509.Certificate{}, Host: "a"}), tlsrpt.CertificateHostMismatch, "x509"},
		{fmt.Errorf("%w: %w", mtasts.ErrFetch, refused), tlsrpt.STSPolicyFetchError, "dial: connection refused"},
		{fmt.Errorf("%w: %w", mtasts.ErrWebPKI, x509.UnknownAuthorityError{}), tlsrpt.STSWebPKIInvalid, "policy host"},
		{mtasts.ErrBadPolicy, tlsrpt.STSPolicyInvalid, "invalid"},
		{mtasts.ErrBadRecord, tlsrpt.STSPolicyInvalid, "record"},
		{errHostNotAllowed, tlsrpt.ValidationFailure, "the MX host is not listed in the MTA-STS policy"},
		{fmt.Errorf("handshake: %w", tls.AlertError(70)), tlsrpt.ValidationFailure, "TLS alert 70"},
		{errors.New(strings.Repeat("x", 500)), tlsrpt.ValidationFailure, "xxx"},
	} {
		reason := reasonOf(c.err)
		if result := resultOf(c.err); result != c.result || !strings.Contains(reason, c.reason) || c.reason == "" && reason != "" || len(reason) > 120 {
			t.Errorf("%v: result %s, reason %q; want %s and a reason containing %q", c.err, result, reason, c.result, c.reason)
		}
	}
}

// With a nil Checker, only the mode applies.
func TestWithoutAChecker(t *testing.T) {
	var none *Checker
	p := none.Policy(t.Context(), Requirements{Mode: Require, DANE: DANERequire, STS: true, Domain: "example.com", Secure: true})
	rule, rejection := p.RuleFor(t.Context(), "mx.example.com", 25)
	if rejection != nil || !rule.RequiresTLS() || rule.RequiresAuth() || rule.StricterThanRouter() || p.KeySuffix(nil) != "" {
		t.Errorf("Host() = %+v, %+v; want unverified mandatory TLS", rule, rejection)
	}
	if cfg := rule.Config(nil); !cfg.InsecureSkipVerify || cfg.ServerName != "mx.example.com" || cfg.MinVersion != tls.VersionTLS12 {
		t.Errorf("Config() = %+v, want TLS 1.2 or later for mx.example.com without verification", cfg)
	}
}

// Explain describes each source of requirements and counts no sessions.
func TestExplain(t *testing.T) {
	now := time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)
	c := &Checker{
		Now:           func() time.Time { return now },
		RecordSession: func(s tlsrpt.Session) { t.Errorf("Explain() counted a session: %+v", s) },
	}
	d := Requirements{Mode: Try, STS: true, Domain: "example.com", DANE: DANEOn}
	p := Policy{Requirements: d, checker: c, sts: &mtasts.Policy{Mode: mtasts.Enforce, MX: []string{"mx1.example.com"}}, fetchedAt: now.Add(-time.Hour)}
	required := p
	required.DANE = DANERequire
	for _, x := range []struct {
		p                    Policy
		host, needs, refused string
		reason               string
	}{
		{p, "mx1.example.com", "verified", "", "tls: try; DANE: on, skipped: the host names are not secured by DNSSEC; MTA-STS: example.com has a policy in mode enforce, fetched 1h0m0s ago, for mx1.example.com, which allows the host"},
		{p, "mx2.example.com", "", "does not allow the host mx2", "which does not allow the host"},
		{required, "mx1.example.com", "", "DANE is required", "DANE: require, skipped"},
		{
			Policy{Requirements: d, checker: c, stsErr: mtasts.ErrFetch},
			"mx1.example.com", "opportunistic", "", "example.com has no policy (" + mtasts.ErrFetch.Error(),
		},
		{Policy{Mode: Require}, "mx1.example.com", "encrypted", "", "tls: require; DANE: off; MTA-STS: off"},
	} {
		got := x.p.Explain(t.Context(), x.host, 25)
		if got.Level != x.needs || !strings.Contains(got.Refused, x.refused) ||
			(x.refused == "") != (got.Refused == "") || !strings.Contains(strings.Join(got.Sources, "; "), x.reason) {
			t.Errorf("Explain(%s) with %+v = %+v; want needs %q, refusal %q, reason %q", x.host, x.p.Requirements, got, x.needs, x.refused, x.reason)
		}
	}
}

// An address from /etc/hosts causes no TLSA lookup, since there may be no name server. If DANE is required,
// the host is refused.
func TestHostsFileAddressSkipsTLSALookup(t *testing.T) {
	for use, refused := range map[DANEMode]bool{DANEOn: false, DANERequire: true} {
		p := Policy{Mode: Try, DANE: use, Secure: true, checker: &Checker{}} // a lookup would panic on the nil resolver
		if _, rejection := p.WithUnsignedAddress().RuleFor(t.Context(), "hub", 25); (rejection != nil) != refused {
			t.Errorf("DANE %s: refusal = %+v, want refused = %t", use, rejection, refused)
		}
	}
}
