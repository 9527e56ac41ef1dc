package api

import (
	"context"
	"net/http"
	"time"
)

// roles pairs the name of each role with the value that is stored and that appears in JSON.
var roles = []struct{ name, stored string }{{"viewer", "look"}, {"operator", "operate"}, {"admin", "administer"}}

// StoredRole returns the stored value for a role name. Any other string is returned unchanged.
func StoredRole(name string) string {
	for _, r := range roles {
		if r.name == name {
			return r.stored
		}
	}
	return name
}

// RoleName returns the documented name for a stored role. Any other string is returned unchanged.
func RoleName(stored string) string {
	for _, r := range roles {
		if r.stored == stored {
			return r.name
		}
	}
	return stored
}

// AccessRequest asks for a right to the admin port.
type AccessRequest struct {
	Name string `json:"name"`
	// Role is viewer, operator or admin, or the stored value of one of them.
	Role string `json:"role"`
	// LifeSeconds is how long the right lasts; 0 means a year for a certificate, and a
	// day for a token.
	LifeSeconds int64 `json:"life_seconds,omitempty"`
	// Key is the public key, PKIX in DER, that gets a certificate; without one a token
	// is drawn.
	Key []byte `json:"key,omitempty"`
	By  string `json:"by,omitempty"`
}

// Access is a right to the admin port. The token and the certificate are told once.
type Access struct {
	Name    string `json:"name"`
	Role    string `json:"role"`
	Kind    string `json:"kind"` // certificate or token
	By      string `json:"by,omitempty"`
	Given   Time   `json:"given"`
	Expires Time   `json:"expires"`
	// Void: the certificate is of a CA that members do not trust, and opens nothing.
	Void bool `json:"void,omitempty"`

	Token string `json:"token,omitempty"`
	// Certificate and CA are PEM.
	Certificate string `json:"certificate,omitempty"`
	CA          string `json:"ca,omitempty"`
}

// AccessList is who has rights to the admin port, beside the members.
type AccessList struct {
	Access []Access `json:"access"`
	// InitialSince is from when on a certificate of the name admin, which init writes, must
	// have been issued; absent: it was never revoked.
	InitialSince *Time `json:"initial_since,omitempty"`
	// CASince is the date of the oldest CA that members trust: certificates that are older open
	// nothing. Absent: they trust the configuration's.
	CASince *Time `json:"ca_since,omitempty"`
}

// RevokeRequest asks that all certificates and tokens of a name lose their rights.
type RevokeRequest struct {
	Name string `json:"name"`
	By   string `json:"by,omitempty"`
}

// ExchangeRequest asks for the cluster's CA to be exchanged. Key gets a certificate with
// which the caller can go on, as in AccessRequest; without one there is none.
type ExchangeRequest struct {
	Name string `json:"name,omitempty"`
	Key  []byte `json:"key,omitempty"`
	By   string `json:"by,omitempty"`
}

// Exchanged is the CA that signs now.
type Exchanged struct {
	// CA is PEM, SHA256 that of the certificate in hexadecimal digits.
	CA     string `json:"ca"`
	SHA256 string `json:"sha256"`
	// Members have new certificates, Signers of them the CA's key.
	Members []string `json:"members"`
	Signers []string `json:"signers"`
	// Access is the caller's new right.
	Access *Access `json:"access,omitempty"`
}

// Grant gives a right to the admin port.
func (c *Client) Grant(ctx context.Context, q AccessRequest) (*Access, error) {
	return call[Access](ctx, c, "AccessGrant", &q)
}

// AccessList tells who has rights to the admin port.
func (c *Client) AccessList(ctx context.Context) (*AccessList, error) {
	return call[AccessList](ctx, c, "AccessList", &struct{}{})
}

// Revoke takes all rights away that a name has.
func (c *Client) Revoke(ctx context.Context, q RevokeRequest) (Done, error) {
	done, err := call[Done](ctx, c, "AccessRevoke", &q)
	if err != nil {
		return Done{}, err
	}
	return *done, nil
}

// ExchangeAuthority has the members change to a new CA.
func (c *Client) ExchangeAuthority(ctx context.Context, q ExchangeRequest) (*Exchanged, error) {
	return call[Exchanged](ctx, c, "AuthorityExchange", &q)
}

// Bearer has the client show a token with every request.
func (c *Client) Bearer(token string) {
	c.http.Transport = bearer{c.http.Transport, token}
}

// bearer adds a token to requests (RFC 6750, section 2.1).
type bearer struct {
	http.RoundTripper
	token string
}

// RoundTrip implements http.RoundTripper.
func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.RoundTripper.RoundTrip(r)
}

// CloseIdleConnections is for http.Client.
func (b bearer) CloseIdleConnections() {
	if t, ok := b.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		t.CloseIdleConnections()
	}
}

// Life is a duration in the seconds of a request.
func Life(d time.Duration) int64 { return int64(d / time.Second) }
