package acme

import (
	"context"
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

	"quorumta/internal/config"
	"quorumta/internal/system/textfile"
	"quorumta/node/keys/authority"
)

// Supported challenge types.
const (
	http01 = "http-01"
	alpn01 = "tls-alpn-01"
)

// orderTimeout limits one order, and requestTimeout one request to the CA.
const (
	orderTimeout   = 5 * time.Minute
	requestTimeout = 30 * time.Second
)

// order is one ACME order.
type order struct {
	client *acme.Client
	// kind is the challenge type to use.
	kind string
	// publish makes all nodes serve a challenge.
	publish func(context.Context, challenge) error
}

// newClient returns an ACME client for the account with the given key.
func newClient(a *config.ACME, key *ecdsa.PrivateKey) (*acme.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if a.CA != "" {
		roots, err := textfile.Roots(a.CA)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	}
	return &acme.Client{
		Key: key, DirectoryURL: a.Directory, UserAgent: "quorumta",
		HTTPClient: &http.Client{Transport: boundedWaitTransport{transport}, Timeout: requestTimeout}, RetryBackoff: backoff,
	}, nil
}

// register creates the ACME account unless it exists.
func register(ctx context.Context, client *acme.Client, a *config.ACME) error {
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
		account.ExternalAccountBinding = &acme.ExternalAccountBinding{KID: a.Account.ID, Key: key}
	}
	_, err := client.Register(ctx, account, acme.AcceptTOS)
	if err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return fmt.Errorf("cannot register ACME account: %w", err)
	}
	return nil
}

// obtainCertificate orders a certificate for names with a new key. It returns the key and then the chain, in
// PEM.
func (o *order) obtainCertificate(ctx context.Context, names []string) ([]byte, error) {
	placed, err := o.client.AuthorizeOrder(ctx, acme.DomainIDs(names...))
	if err != nil {
		return nil, fmt.Errorf("cannot create ACME order: %w", err)
	}
	for _, url := range placed.AuthzURLs {
		if err := o.authorize(ctx, url); err != nil {
			return nil, err
		}
	}
	ready, err := o.client.WaitOrder(ctx, placed.URI)
	if err != nil {
		return nil, fmt.Errorf("the ACME order did not become ready: %w", err)
	}
	key, err := authority.NewKey()
	if err != nil {
		return nil, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: names}, key)
	if err != nil {
		return nil, err
	}
	chain, _, err := o.client.CreateOrderCert(ctx, ready.FinalizeURL, request, true)
	if err != nil {
		return nil, fmt.Errorf("cannot finalize ACME order: %w", err)
	}
	text, err := authority.KeyPEM(key)
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text, err
}

// authorize completes the challenge of the authorization at url, unless it is already valid.
func (o *order) authorize(ctx context.Context, url string) error {
	z, err := o.client.GetAuthorization(ctx, url)
	if err != nil {
		return fmt.Errorf("cannot fetch the ACME authorization: %w", err)
	}
	if z.Status == acme.StatusValid {
		return nil
	}
	name := z.Identifier.Value
	i := slices.IndexFunc(z.Challenges, func(c *acme.Challenge) bool { return c.Type == o.kind })
	if i < 0 {
		return fmt.Errorf("the ACME server offers no %s challenge for %s", o.kind, name)
	}
	c, err := o.challengeFor(name, z.Challenges[i].Token)
	if err != nil {
		return err
	}
	if err := o.publish(ctx, c); err != nil {
		return err
	}
	if _, err = o.client.Accept(ctx, z.Challenges[i]); err == nil {
		_, err = o.client.WaitAuthorization(ctx, z.URI)
	}
	if err != nil {
		return fmt.Errorf("cannot complete the ACME %s challenge for %s: %w", o.kind, name, err)
	}
	return nil
}

// challengeFor returns the challenge response for a name and token.
func (o *order) challengeFor(name, token string) (c challenge, err error) {
	if o.kind == http01 {
		c.Path = o.client.HTTP01ChallengePath(token)
		c.Response, err = o.client.HTTP01ChallengeResponse(token)
		return c, err
	}
	pair, err := o.client.TLSALPN01ChallengeCert(token, name)
	if err != nil {
		return c, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	c.Name, c.Certificate, c.Key = name, pair.Certificate[0], key
	return c, err
}
