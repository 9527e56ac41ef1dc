package certs

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/internal/tlsutil"
	"quorumta/node/pki"
)

// Supported challenge types.
const (
	http01 = "http-01"
	alpn01 = "tls-alpn-01"
	dns01  = "dns-01"
)

// userAgent identifies our requests to the CA.
const userAgent = "quorumta"

// orderTimeout limits one order, and requestTimeout one request to the CA.
const (
	orderTimeout   = 5 * time.Minute
	requestTimeout = 30 * time.Second
)

// order is one ACME order.
type order struct {
	client *acme.Client
	// challengeType is the challenge type to use.
	challengeType string
	// publish makes all nodes serve the challenges.
	publish func(context.Context, []challenge) error
	// dns publishes the challenges instead if kind is dns01.
	dns dnsPublisher
	// replaces is the certificateID of the certificate that is being renewed, or "".
	replaces string
	// key is the key to certify. If it is nil, the order generates one.
	key crypto.Signer
	orderProgress
}

// orderProgress is what a later attempt needs to resume an order.
type orderProgress struct {
	// url is that of the order, or "" if there is none to resume.
	url string
	// removeRecords is set while the order's DNS challenges are published.
	removeRecords func()
}

// abandon removes the DNS challenges and forgets the order.
func (p *orderProgress) abandon() {
	if p.removeRecords != nil {
		p.removeRecords()
	}
	*p = orderProgress{}
}

// newTransport returns an HTTP transport that trusts the CA's server.
func newTransport(a *value.ACME) (*http.Transport, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if a.CA != "" {
		roots, err := textfile.LoadRoots(a.CA)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	} else {
		transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: textfile.ReadSystemRoots()}
	}
	return transport, nil
}

// newClient returns an ACME client for the account with the given key.
func newClient(a *value.ACME, key *ecdsa.PrivateKey) (*acme.Client, error) {
	transport, err := newTransport(a)
	if err != nil {
		return nil, err
	}
	return &acme.Client{
		Key: key, DirectoryURL: a.Directory, UserAgent: userAgent,
		HTTPClient: &http.Client{Transport: boundedWaitTransport{transport}, Timeout: requestTimeout}, RetryBackoff: retryBackoff,
	}, nil
}

// registerAccount creates the ACME account unless it exists.
func registerAccount(ctx context.Context, client *acme.Client, a *value.ACME) error {
	account := &acme.Account{}
	if a.Contact != "" {
		account.Contact = []string{"mailto:" + a.Contact}
	}
	if a.Account != nil {
		text, err := textfile.Read(a.Account.KeyFile)
		if err != nil {
			return err
		}
		key, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(string(text)), "="))
		if err != nil {
			return fmt.Errorf("%s does not contain a base64url-encoded key: %w", a.Account.KeyFile, err)
		}
		if err := tlsutil.RefuseIfFIPSOnly(tlsutil.DescribeNonFIPSHMACKey(key)); err != nil {
			return fmt.Errorf("%s: %w", a.Account.KeyFile, err)
		}
		account.ExternalAccountBinding = &acme.ExternalAccountBinding{KID: a.Account.ID, Key: key}
	}
	_, err := client.Register(ctx, account, acme.AcceptTOS)
	if err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return fmt.Errorf("cannot register ACME account: %w", err)
	}
	return nil
}

// obtainCertificate orders a certificate for names, or resumes the order. It returns the key and then the chain, in
// PEM. If the CA has not finished, o keeps its progress.
func (o *order) obtainCertificate(ctx context.Context, names []string) ([]byte, error) {
	if o.key == nil {
		key, err := pki.NewKey()
		if err != nil {
			return nil, err
		}
		o.key = key
	}
	chain, err := o.obtainChain(ctx, names)
	if !isUnfinished(err) {
		o.abandon()
	}
	if err != nil {
		return nil, err
	}
	text, err := pki.KeyPEM(o.key)
	if err != nil {
		return nil, err
	}
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	if _, err := tls.X509KeyPair(text, text); err != nil {
		return nil, fmt.Errorf("the ACME server returned an unusable certificate: %w", err)
	}
	return text, nil
}

// obtainChain takes the order through its remaining states (RFC 8555, section 7.1.6).
func (o *order) obtainChain(ctx context.Context, names []string) ([][]byte, error) {
	placed, err := o.resumeOrPlace(ctx, names)
	if err != nil {
		return nil, err
	}
	if err := o.authorize(ctx, placed.AuthzURLs); err != nil {
		return nil, err
	}
	ready, err := o.client.WaitOrder(withPolling(ctx), o.url)
	if err != nil {
		return nil, fmt.Errorf("the ACME order is not complete: %w", err)
	}
	if ready.Status == acme.StatusValid {
		return o.client.FetchCert(ctx, ready.CertURL, true)
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: names}, o.key)
	if err != nil {
		return nil, err
	}
	ready.URI = o.url // only the response to a new order must have a Location header (RFC 8555, section 7.4)
	chain, _, err := o.client.CreateCertFromOrder(withPolling(ctx), ready, request, true)
	if acmeErr, ok := errors.AsType[*acme.Error](err); ok && slices.Contains(keyProblems, acmeErr.ProblemType) {
		err = fmt.Errorf("%w; if the CA does not accept the current key, set acme.certificates[].rotate_key and update any TLSA records", err)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot finalize ACME order: %w", err)
	}
	return chain, nil
}

// keyProblems are the errors with which a CA rejects a key (RFC 8555, section 6.7).
var keyProblems = []string{"urn:ietf:params:acme:error:badCSR", "urn:ietf:params:acme:error:badPublicKey"}

// resumeOrPlace returns the unfinished order if the CA can still complete it, and otherwise a new one.
func (o *order) resumeOrPlace(ctx context.Context, names []string) (*acme.Order, error) {
	if o.url != "" {
		placed, err := o.client.GetOrder(ctx, o.url)
		if isUnfinished(err) {
			return nil, fmt.Errorf("cannot resume the ACME order: %w", err)
		}
		if err == nil && placed.Status != acme.StatusInvalid && (placed.Expires.IsZero() || time.Now().Before(placed.Expires)) {
			return placed, nil
		}
		o.abandon()
	}
	placed, err := o.place(ctx, names)
	if err != nil {
		return nil, fmt.Errorf("cannot create ACME order: %w", err)
	}
	o.url = placed.URI
	return placed, nil
}

// place creates the order. If the CA does not accept it as a replacement, it becomes an ordinary one (RFC 9773,
// section 5).
func (o *order) place(ctx context.Context, names []string) (*acme.Order, error) {
	if o.replaces != "" {
		if placed, err := o.placeReplacement(ctx, names); err == nil {
			return placed, nil
		}
	}
	return o.client.AuthorizeOrder(ctx, acme.DomainIDs(names...))
}

// pendingAuthorization is an authorization that is not valid yet, and the challenge to complete for it.
type pendingAuthorization struct {
	url, name string
	challenge *acme.Challenge
}

// authorize completes a challenge for each of the authorizations at urls that is not valid yet.
func (o *order) authorize(ctx context.Context, urls []string) error {
	var all []pendingAuthorization
	for _, url := range urls {
		z, err := o.client.GetAuthorization(ctx, url)
		if err != nil {
			return fmt.Errorf("cannot fetch the ACME authorization: %w", err)
		}
		if z.Status == acme.StatusValid {
			continue
		}
		i := slices.IndexFunc(z.Challenges, func(c *acme.Challenge) bool { return c.Type == o.challengeType })
		if i < 0 {
			return fmt.Errorf("the ACME server offers no %s challenge for %s", o.challengeType, z.Identifier.Value)
		}
		all = append(all, pendingAuthorization{url, z.Identifier.Value, z.Challenges[i]})
	}
	if o.removeRecords == nil {
		cleanup, err := o.publishAll(ctx, all)
		if err != nil {
			cleanup()
			return err
		}
		if o.challengeType == dns01 {
			o.removeRecords = cleanup
		}
	}
	for _, p := range all {
		var err error
		if p.challenge.Status != acme.StatusProcessing {
			_, err = o.client.Accept(withPolling(ctx), p.challenge)
		}
		if err == nil {
			_, err = o.client.WaitAuthorization(withPolling(ctx), p.url)
		}
		if err != nil {
			return fmt.Errorf("cannot complete the ACME %s challenge for %s: %w", o.challengeType, p.name, err)
		}
	}
	return nil
}

// publishAll makes the responses to the challenges available to the CA. cleanup is never nil.
func (o *order) publishAll(ctx context.Context, all []pendingAuthorization) (cleanup func(), err error) {
	var records []dnsChallenge
	var served []challenge
	for _, p := range all {
		var c challenge
		if o.challengeType == dns01 {
			c.Response, err = o.client.DNS01ChallengeRecord(p.challenge.Token)
			records = append(records, dnsChallenge{Host: p.name, Text: c.Response})
		} else {
			c, err = o.challengeFor(p.name, p.challenge.Token)
			served = append(served, c)
		}
		if err != nil {
			return func() {}, err
		}
	}
	switch {
	case len(records) > 0:
		return o.dns.Publish(ctx, records)
	case len(served) > 0:
		err = o.publish(ctx, served)
	}
	return func() {}, err
}

// challengeFor returns the challenge response for a name and token.
func (o *order) challengeFor(name, token string) (c challenge, err error) {
	if o.challengeType == http01 {
		c.Path = o.client.HTTP01ChallengePath(token)
		c.Response, err = o.client.HTTP01ChallengeResponse(token)
		return c, err
	}
	pair, err := o.client.TLSALPN01ChallengeCert(token, name)
	if err != nil {
		return c, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	c.Name = name
	c.Certificate = pair.Certificate[0]
	c.Key = key
	return c, err
}
