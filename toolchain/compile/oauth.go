package compile

import (
	"fmt"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/egress"
)

// OAuthClients returns the OAuth clients of f by token name. A witness sends no mail and has none.
func OAuthClients(f *config.File) map[string]egress.OAuthClient {
	all := map[string]egress.OAuthClient{}
	if !f.Cluster.Witness {
		eachOAuth(f, func(_, name string, c egress.OAuthClient) { all[name] = c })
	}
	return all
}

// eachOAuth calls visit for each OAuth client in f, with its configuration path and token name.
func eachOAuth(f *config.File, visit func(path, name string, c egress.OAuthClient)) {
	for i, t := range f.Transports {
		if t.SMTP == nil {
			continue
		}
		for j := range t.SMTP.Auth {
			if l := &t.SMTP.Auth[j]; l.OAuth != nil {
				visit(fmt.Sprintf("transports[%d].smtp.auth[%d].oauth", i, j), tokenName(&t, j), oauthClient(f, l))
			}
		}
	}
}

// tokenName returns the token name for a transport's credentials: the transport name, plus a number if it has
// several. It returns "" if they do not use OAuth.
func tokenName(t *config.Transport, login int) string {
	switch {
	case t.SMTP.Auth[login].OAuth == nil:
		return ""
	case len(t.SMTP.Auth) == 1:
		return t.Name
	}
	return fmt.Sprintf("%s/%d", t.Name, login+1)
}

// oauthClient converts the OAuth settings of l.
func oauthClient(f *config.File, l *config.RelayLogin) egress.OAuthClient {
	o := l.OAuth
	c := egress.OAuthClient{
		Provider: o.Provider, Tenant: o.Tenant, URL: o.URL, Scope: o.Scope, Grant: o.GrantType(), ID: o.ClientID,
		SecretFile: o.ClientSecretFile, RefreshFile: o.RefreshTokenFile, KeyFile: o.KeyFile, CertFile: o.CertFile, KeyID: o.KeyID, CAFile: o.CA,
		Secret: ReadPassword(f, o.ClientSecretFile),
	}
	if c.Grant == egress.GrantJWTBearer {
		c.User = l.User
	}
	return c
}

// certificateExpiryWarning is how long before expiry the check warns about a client certificate.
const certificateExpiryWarning = 30 * 24 * time.Hour

// OAuthExpiryWarnings returns warnings about OAuth client certificates that expire soon.
func OAuthExpiryWarnings(f *config.File, now time.Time) (found []strict.Finding) {
	eachOAuth(f, func(path, _ string, c egress.OAuthClient) {
		x, err := c.Load()
		if err != nil {
			return // LazyLoadErrors reports it
		}
		if end := x.CertificateExpiry(); end.After(now) && end.Sub(now) < certificateExpiryWarning {
			found = append(found,
				f.FindingAt(path+".cert_file", "the certificate expires on "+end.Format(time.DateOnly)+"; upload a new one to the OAuth provider"))
		}
	})
	return found
}

// checkOAuthClient checks that a client's files load and that its certificate is valid.
func checkOAuthClient(c egress.OAuthClient, now time.Time) error {
	x, err := c.Load()
	if err != nil {
		return err
	}
	if err := x.CheckCertificate(now); err != nil {
		return fmt.Errorf("%s: %w; upload a new one to the OAuth provider", c.CertFile, err)
	}
	return nil
}
