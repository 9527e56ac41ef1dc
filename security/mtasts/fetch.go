package mtasts

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"time"

	"quorumta/internal/textfile"
)

// fetchTimeout is the limit suggested by RFC 8461, section 3.3.
const fetchTimeout = time.Minute

// Errors from fetching a policy.
var (
	// ErrFetch means that the policy host is unreachable or does not serve the file.
	ErrFetch = errors.New("cannot fetch the MTA-STS policy")
	// ErrWebPKI means that the policy host's certificate is not valid.
	ErrWebPKI = errors.New("the certificate of the MTA-STS policy host is not valid")
)

// fetcher downloads policy files. dial and roots may be nil for the system default.
type fetcher struct {
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
	roots  *x509.CertPool
	system textfile.SystemRoots
}

// newClient returns the client for one download.
func (f *fetcher) newClient() *http.Client {
	roots := f.roots
	if roots == nil {
		roots = f.system.Pool()
	}
	return &http.Client{
		Timeout: fetchTimeout,
		Transport: &http.Transport{
			DialContext:            f.dial,
			TLSClientConfig:        &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
			TLSHandshakeTimeout:    fetchTimeout,
			MaxResponseHeaderBytes: 32 << 10,
			// Each host is contacted about once a day.
			DisableKeepAlives: true,
		},
		// RFC 8461, section 3.3: redirects are not followed; only 200 counts.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// fetch downloads and parses a domain's policy from mta-sts.DOMAIN, verifying the certificate for that name.
// It uses no HTTP cache (RFC 8461, section 3.3).
func (f *fetcher) fetch(ctx context.Context, domain string) (Policy, error) {
	url := "https://mta-sts." + domain + "/.well-known/mta-sts.txt"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return Policy{}, fmt.Errorf("%w: %w", ErrFetch, err)
	}
	resp, err := f.newClient().Do(req)
	if err != nil {
		kind := ErrFetch
		if errors.As(err, new(*tls.CertificateVerificationError)) {
			kind = ErrWebPKI
		}
		return Policy{}, fmt.Errorf("%w: %w", kind, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return Policy{}, fmt.Errorf("%w: %s returned HTTP %d", ErrFetch, url, resp.StatusCode)
	}
	if kind, _, err := mime.ParseMediaType(resp.Header.Get("Content-Type")); err != nil || kind != "text/plain" {
		return Policy{}, fmt.Errorf("%w: %s has content type %.60q, not text/plain", ErrFetch, url, resp.Header.Get("Content-Type"))
	}
	file, err := io.ReadAll(io.LimitReader(resp.Body, maxFileBytes+1))
	if err != nil {
		return Policy{}, fmt.Errorf("%w: %w", ErrFetch, err)
	}
	return ParsePolicy(file)
}
