// Package oauth requests access tokens for logins at next hosts from a token server: by client
// credentials, by a refresh token (RFC 6749, sections 4.4 and 6), or by a signed assertion
// (RFC 7523). It keeps nothing: node/keys/tokens decides when to request one, and shares it.
//
// No error of this package has a secret in it.
package oauth

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"quorumta/delivery/egress"
	"quorumta/internal/system/textfile"
)

// Providers that are known by name.
const (
	Microsoft = "microsoft"
	Google    = "google"
)

// Grants are what a token is requested with.
const (
	ClientCredentials = "client_credentials"
	RefreshToken      = "refresh_token"
	JWTBearer         = "jwt_bearer"
)

// Client is the relay as a token server knows it. Equal clients get the same tokens.
type Client struct {
	// Provider is Microsoft, Google or "". It gives URL and Scope their defaults; Tenant is a
	// part of Microsoft's URL.
	Provider, Tenant string
	URL, Scope       string
	Grant            string
	// ID is the client's; a Google key file has its own.
	ID string
	// User is whom an assertion of JWTBearer is about.
	User string
	// The files are read for every request; "" for those that it does not have. KeyID names the key
	// to the server.
	SecretFile, RefreshFile string
	KeyFile, CertFile       string
	KeyID                   string
	// CAFile has the roots that the server is verified with; "" means the system's.
	CAFile string
}

// Credentials are a client with the content of its files.
type Credentials struct {
	Client
	// Transport makes the requests.
	Transport http.RoundTripper

	secret, refresh string
	key             *key
}

// Load reads the client's files.
func (c Client) Load() (*Credentials, error) {
	x := &Credentials{Client: c.withDefaults()}
	var err error
	if c.SecretFile != "" {
		if x.secret, err = egress.ReadSecret(c.SecretFile); err != nil {
			return nil, fmt.Errorf("client_secret_file: %w", err)
		}
	}
	if c.RefreshFile != "" {
		if x.refresh, err = egress.ReadSecret(c.RefreshFile); err != nil {
			return nil, fmt.Errorf("refresh_token_file: %w", err)
		}
	}
	x.secret, x.refresh = strings.TrimSpace(x.secret), strings.TrimSpace(x.refresh)
	if c.KeyFile != "" {
		if x.key, err = readKey(x.Client); err != nil {
			return nil, err
		}
		x.ID = cmp.Or(x.ID, x.key.account)
	}
	if x.ID == "" {
		return nil, fmt.Errorf("client_id is missing, and %s is not the JSON key of a service account", c.KeyFile)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12}}
	if c.CAFile != "" {
		if transport.TLSClientConfig.RootCAs, err = textfile.Roots(c.CAFile); err != nil {
			return nil, fmt.Errorf("ca: %w", err)
		}
	}
	x.Transport = transport
	return x, nil
}

// withDefaults fills in what the provider's documents say:
//
//	https://learn.microsoft.com/exchange/client-developer/legacy-protocols/how-to-authenticate-an-imap-pop-smtp-application-by-using-oauth
//	https://learn.microsoft.com/entra/identity-platform/v2-oauth2-client-creds-grant-flow
//	https://developers.google.com/gmail/xoauth2_protocol
func (c Client) withDefaults() Client {
	switch c.Provider {
	case Microsoft:
		c.URL = cmp.Or(c.URL, "https://login.microsoftonline.com/"+url.PathEscape(c.Tenant)+"/oauth2/v2.0/token")
		if c.Grant == RefreshToken {
			c.Scope = cmp.Or(c.Scope, "https://outlook.office.com/SMTP.Send offline_access")
		}
		c.Scope = cmp.Or(c.Scope, "https://outlook.office365.com/.default")
	case Google:
		c.URL = cmp.Or(c.URL, "https://oauth2.googleapis.com/token")
		if c.Grant != RefreshToken { // that has the scope which its user has granted
			c.Scope = cmp.Or(c.Scope, "https://mail.google.com/")
		}
	}
	return c
}

// Name is the same at all nodes for credentials that share their tokens, and tells no secret.
// All refresh tokens that descend from the one in the file have one name, whatever else is
// changed: the newest of them is the only one that works.
func (c *Credentials) Name() string {
	parts := []string{c.Grant, c.ID, c.URL, c.Scope, c.User}
	if c.Grant == RefreshToken {
		parts = []string{c.Grant, c.ID, c.refresh}
	}
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return fmt.Sprintf("%x", sum[:10])
}
