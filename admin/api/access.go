package api

import (
	"context"
	"net/http"
	"time"
)

// roleNames pairs the name of a role with the value that is stored and that appears in JSON.
type roleNames struct{ name, stored string }

// roles lists the roles in order of privilege.
var roles = []roleNames{{"viewer", "look"}, {"operator", "operate"}, {"admin", "administer"}}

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

// AccessRequest requests access to the admin port.
type AccessRequest struct {
	Name string `json:"name"`
	// Role is viewer, operator or admin, or the stored value of one of them.
	Role string `json:"role"`
	// Applications, if there are any, limits a viewer or operator to their mail.
	Applications []string `json:"applications,omitzero"`
	// Allow lists the Privileges of an operator who is limited to applications.
	Allow []string `json:"allow,omitempty"`
	// LifetimeSeconds is the validity period. 0 means a year for a certificate and a day for a token.
	LifetimeSeconds int64 `json:"life_seconds,omitempty"`
	// Key is the public key (PKIX, DER) to certify. If it is empty, a token is generated.
	Key []byte `json:"key,omitempty"`
	By  string `json:"by,omitempty"`
}

// Access is a grant of access to the admin port. The token or certificate is returned only when it is issued.
type Access struct {
	Name    string `json:"name"`
	Role    string `json:"role"`
	Kind    string `json:"kind"` // certificate or token
	By      string `json:"by,omitempty"`
	Issued  Time   `json:"given"`
	Expires Time   `json:"expires"`
	// Applications names the applications to whose mail the access is limited, if it is.
	Applications []string `json:"applications,omitempty"`
	// Allow lists the Privileges for that mail.
	Allow []string `json:"allow,omitempty"`
	// Invalidated means that the certificate's CA is no longer trusted, so it grants no access.
	Invalidated bool `json:"void,omitempty"`
	// LastUsed is the latest connection of this kind and name in the audit log, which records one per hour.
	LastUsed *Time `json:"last_used,omitempty"`

	Token string `json:"token,omitempty"`
	// Certificate and CA are PEM.
	Certificate string `json:"certificate,omitempty"`
	CA          string `json:"ca,omitempty"`
}

// The kinds of Account.
const (
	AccountLogin      = "login"
	AccountAPIKey     = "API key"
	AccountCredential = "application credential"
	AccountWebUser    = "web user"
	// AccountWebRole is an entry of a role or team that no password file lists, such as a group.
	AccountWebRole = "web role"
	// AccountBackend stands for the users of a system that cannot list them, such as a directory.
	AccountBackend = "login backend"
)

// OpenIDBackend is the name of the AccountBackend for web.openid.
const OpenIDBackend = "web.openid"

// Account is a means to send mail or to use the web UI.
type Account struct {
	Kind string `json:"kind"`
	// Name is the user, or the application of an API key or credential. ID tells those of one application apart.
	Name string `json:"name"`
	ID   string `json:"id,omitempty"`
	// Application is the application as which it sends, and Permissions says in words what it may do.
	Application string `json:"application,omitempty"`
	Permissions string `json:"permissions"`
	// Nodes lists the nodes that have the account, unless all that have responded do.
	Nodes []string `json:"nodes,omitempty"`
	// The remaining fields are absent if they are unknown.
	By       string `json:"by,omitempty"`
	Issued   *Time  `json:"given,omitempty"`
	Expires  *Time  `json:"expires,omitempty"`
	LastUsed *Time  `json:"last_used,omitempty"`
}

// AccessList lists everything that gives access to the cluster, except its members.
type AccessList struct {
	// Access holds the grants of access to the admin port, and Accounts the rest.
	Access   []Access  `json:"access"`
	Accounts []Account `json:"accounts"`
	// Missing says why accounts or their last uses may be missing.
	Missing []string `json:"missing,omitempty"`
	// Blocked lists the names that cannot log in to the web UI, because they were revoked.
	Blocked []BlockedName `json:"blocked,omitempty"`
	// InitialSince is when the "admin" certificate written by init was revoked. Only certificates of that name
	// issued since then are valid. It is absent if it was never revoked.
	InitialSince *Time `json:"initial_since,omitempty"`
	// CASince is the creation time of the oldest trusted CA; older certificates are void. It is absent if
	// members trust the configured CA.
	CASince *Time `json:"ca_since,omitempty"`
	// Stale is set if the node has no contact with a quorum, so that later grants and revocations may be missing.
	Stale bool `json:"stale,omitempty"`
}

// BlockedName is a name that cannot log in to the web UI.
type BlockedName struct {
	Name  string `json:"name"`
	Since Time   `json:"since"`
}

// FindAccessRequest identifies a certificate or token by the SHA-256 of its public key or secret.
type FindAccessRequest struct {
	Hash  []byte `json:"hash"`
	Token bool   `json:"token,omitempty"`
}

// FindAccessResponse is the response to a FindAccessRequest.
type FindAccessResponse struct {
	// Access is the grant, with the cluster's current CA. It is absent if there is none, or if it has expired.
	Access *Access `json:"access,omitempty"`
}

// RevokeRequest revokes the certificates, tokens, web UI logins and sessions of a name.
type RevokeRequest struct {
	Name string `json:"name"`
	// Ensure makes the request succeed if there is nothing to revoke.
	Ensure bool   `json:"ensure,omitempty"`
	By     string `json:"by,omitempty"`
}

// AllowRequest lets a revoked name log in to the web UI again.
type AllowRequest struct {
	Name string `json:"name"`
	// Ensure makes the request succeed if the name is not blocked.
	Ensure bool   `json:"ensure,omitempty"`
	By     string `json:"by,omitempty"`
}

// RotateRequest rotates the cluster's CA. If Key is set, as in AccessRequest, the caller gets a certificate
// from the new CA.
type RotateRequest struct {
	Name string `json:"name,omitempty"`
	Key  []byte `json:"key,omitempty"`
	By   string `json:"by,omitempty"`
}

// RotateResponse describes the new CA after a rotation.
type RotateResponse struct {
	// CA is the certificate in PEM, and SHA256 its hash in hexadecimal.
	CA     string `json:"ca"`
	SHA256 string `json:"sha256"`
	// Members lists the nodes with new certificates, and Signers those that hold the CA's key.
	Members []string `json:"members"`
	Signers []string `json:"signers"`
	// Access is the caller's new grant.
	Access *Access `json:"access,omitempty"`
}

// FindAccess returns the unexpired grant for a certificate or token, or nil if there is none.
func (c *Client) FindAccess(ctx context.Context, hash []byte, token bool) (*Access, error) {
	found, err := c.Call(ctx, ProcAccessFind, FindAccessRequest{hash, token})
	if err != nil {
		return nil, err
	}
	return found.Access, nil
}

// SetBearerToken makes the client send token with every request.
func (c *Client) SetBearerToken(token string) {
	c.http.Transport = bearerTransport{c.http.Transport, token}
}

// bearerTransport adds a token to requests (RFC 6750, section 2.1).
type bearerTransport struct {
	http.RoundTripper
	token string
}

// RoundTrip implements http.RoundTripper.
func (b bearerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.RoundTripper.RoundTrip(r)
}

// CloseIdleConnections forwards the call from http.Client to the wrapped transport.
func (b bearerTransport) CloseIdleConnections() {
	if t, ok := b.RoundTripper.(interface{ CloseIdleConnections() }); ok {
		t.CloseIdleConnections()
	}
}

// LifetimeSeconds converts d to whole seconds, for the LifetimeSeconds field of a request.
func LifetimeSeconds(d time.Duration) int64 { return int64(d / time.Second) }
