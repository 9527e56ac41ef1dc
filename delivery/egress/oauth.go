package egress

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"quorumta/internal/textfile"
)

// Providers with built-in defaults.
const (
	providerMicrosoft = "microsoft"
	providerGoogle    = "google"
)

// The supported grant types.
const (
	GrantClientCredentials = "client_credentials"
	GrantRefreshToken      = "refresh_token"
	GrantJWTBearer         = "jwt_bearer"
)

// OAuthClient is the configuration of an OAuth client. Equal Clients can share tokens.
type OAuthClient struct {
	// Provider is providerMicrosoft, providerGoogle or "", and selects the defaults for URL and Scope. Tenant is part of
	// Microsoft's URL.
	Provider, Tenant string
	URL, Scope       string
	Grant            string
	// ID is the client ID. It defaults to the account in a providerGoogle key file.
	ID string
	// User is the subject of a GrantJWTBearer assertion.
	User string
	// These files are read by Load, before every request; unused ones are "". KeyID identifies the key to the
	// server.
	SecretFile, RefreshFile string
	KeyFile, CertFile       string
	KeyID                   string
	// Secret, unless empty, takes the place of SecretFile.
	Secret string
	// CAFile holds the root certificates for verifying the server; "" means the system roots.
	CAFile string
}

// OAuthCredentials is a OAuthClient with its secrets and keys loaded.
type OAuthCredentials struct {
	OAuthClient
	// Transport sends the HTTP requests.
	Transport http.RoundTripper

	secret, refresh string
	key             *assertionKey
}

// Load reads the client's secret, key and CA files and applies the provider's defaults.
func (c OAuthClient) Load() (*OAuthCredentials, error) {
	x := &OAuthCredentials{OAuthClient: c.withDefaults(), secret: c.Secret}
	var err error
	if c.Secret == "" && c.SecretFile != "" {
		x.secret, err = ReadSecret(c.SecretFile)
		if err != nil {
			return nil, fmt.Errorf("client_secret_file: %w", err)
		}
	}
	if c.RefreshFile != "" {
		x.refresh, err = ReadSecret(c.RefreshFile)
		if err != nil {
			return nil, fmt.Errorf("refresh_token_file: %w", err)
		}
	}
	x.secret = strings.TrimSpace(x.secret)
	x.refresh = strings.TrimSpace(x.refresh)
	if c.KeyFile != "" {
		x.key, err = readAssertionKey(x.OAuthClient)
		if err != nil {
			return nil, err
		}
		x.ID = cmp.Or(x.ID, x.key.account)
	}
	if x.ID == "" {
		return nil, fmt.Errorf("client_id is missing, and %s is not the JSON key of a service account", c.KeyFile)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12}}
	if c.CAFile == "" {
		transport.TLSClientConfig.RootCAs = textfile.ReadSystemRoots()
	} else {
		transport.TLSClientConfig.RootCAs, err = textfile.LoadRoots(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read the CA certificates for the OAuth provider: %w", err)
		}
	}
	x.Transport = transport
	return x, nil
}

// withDefaults returns c with the URL and scope that its provider documents:
//
//	https://learn.microsoft.com/exchange/client-developer/legacy-protocols/how-to-authenticate-an-imap-pop-smtp-application-by-using-oauth
//	https://learn.microsoft.com/entra/identity-platform/v2-oauth2-client-creds-grant-flow
//	https://developers.google.com/gmail/xoauth2_protocol
func (c OAuthClient) withDefaults() OAuthClient {
	switch c.Provider {
	case providerMicrosoft:
		c.URL = cmp.Or(c.URL, "https://login.microsoftonline.com/"+url.PathEscape(c.Tenant)+"/oauth2/v2.0/token")
		if c.Grant == GrantRefreshToken {
			c.Scope = cmp.Or(c.Scope, "https://outlook.office.com/SMTP.Send offline_access")
		}
		c.Scope = cmp.Or(c.Scope, "https://outlook.office365.com/.default")
	case providerGoogle:
		c.URL = cmp.Or(c.URL, "https://oauth2.googleapis.com/token")
		if c.Grant != GrantRefreshToken { // a refresh token carries the scope that the user granted
			c.Scope = cmp.Or(c.Scope, "https://mail.google.com/")
		}
	}
	return c
}

// Name returns a hash that identifies, on all nodes, the credentials that share tokens. It reveals no secret.
// For the GrantRefreshToken grant it ignores URL, scope and user: only the newest token derived from the one in the
// file is valid, so it must survive configuration changes.
func (c *OAuthCredentials) Name() string {
	parts := []string{c.Grant, c.ID, c.URL, c.Scope, c.User}
	if c.Grant == GrantRefreshToken {
		parts = []string{c.Grant, c.ID, c.refresh}
	}
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return fmt.Sprintf("%x", sum[:10])
}

// Digest returns a hash of everything that the token server checks. Unlike Name, it changes with the client
// secret or key. It reveals no secret.
func (c *OAuthCredentials) Digest() string {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q", []string{c.Name(), c.URL, c.Scope, c.KeyID, c.secret}) // a hash never fails
	if c.key != nil {
		h.Write(c.key.digest[:])
		if c.key.certificate != nil {
			h.Write(c.key.certificate.Raw)
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:10])
}
