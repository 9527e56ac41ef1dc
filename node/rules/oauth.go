package rules

import (
	"fmt"
	"time"

	"quorumta/delivery/oauth"
	"quorumta/internal/config"
	keys "quorumta/internal/config/egress"
)

// OAuthClients are the logins for which the relay gets tokens itself, by the names of their
// tokens. A witness sends no mail, and has none.
func OAuthClients(f *config.File) map[string]oauth.Client {
	all := map[string]oauth.Client{}
	if !f.Cluster.Witness {
		eachOAuth(f, func(_, name string, c oauth.Client) { all[name] = c })
	}
	return all
}

// eachOAuth calls visit for each such login, with its place in the file and the name of its token.
func eachOAuth(f *config.File, visit func(path, name string, c oauth.Client)) {
	for i, t := range f.Transports {
		if t.SMTP == nil {
			continue
		}
		for j := range t.SMTP.Auth {
			if l := &t.SMTP.Auth[j]; l.OAuth != nil {
				visit(fmt.Sprintf("transports[%d].smtp.auth[%d].oauth", i, j), tokenName(&t, j), oauthClient(l))
			}
		}
	}
}

// tokenName is what the token of a transport's login is called: by the transport, and by the
// login's number if there are several. It is "" for a login without oauth.
func tokenName(t *config.Transport, login int) string {
	switch {
	case t.SMTP.Auth[login].OAuth == nil:
		return ""
	case len(t.SMTP.Auth) == 1:
		return t.Name
	}
	return fmt.Sprintf("%s/%d", t.Name, login+1)
}

func oauthClient(l *keys.Login) oauth.Client {
	o := l.OAuth
	c := oauth.Client{
		Provider: o.Provider, Tenant: o.Tenant, URL: o.URL, Scope: o.Scope, Grant: o.UsesGrant(), ID: o.ClientID,
		SecretFile: o.ClientSecretFile, RefreshFile: o.RefreshTokenFile, KeyFile: o.KeyFile, CertFile: o.CertFile, KeyID: o.KeyID, CAFile: o.CA,
	}
	if c.Grant == oauth.JWTBearer {
		c.User = l.User
	}
	return c
}

// certificateNotice is how long before its end check warns of a client's certificate.
const certificateNotice = 30 * 24 * time.Hour

// EndingClients warns of certificates of OAuth clients that expire soon: file:line:column: what.
func EndingClients(f *config.File, now time.Time) (lines []string) {
	eachOAuth(f, func(path, _ string, c oauth.Client) {
		x, err := c.Load()
		if err != nil {
			return // Later has it
		}
		if end := x.CertificateEnd(); end.After(now) && end.Sub(now) < certificateNotice {
			lines = append(lines, f.Fault(path+".cert_file", "the certificate expires on "+end.Format(time.DateOnly)+"; upload a new one to the OAuth provider").Error())
		}
	})
	return lines
}

// usable reads the files of a client as a request for a token will.
func usable(c oauth.Client, now time.Time) error {
	x, err := c.Load()
	if err != nil {
		return err
	}
	if end := x.CertificateEnd(); !end.IsZero() && now.After(end) {
		return fmt.Errorf("%s: the certificate expired on %s; upload a new one to the OAuth provider", c.CertFile, end.Format(time.DateOnly))
	}
	return nil
}
