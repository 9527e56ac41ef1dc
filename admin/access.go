package admin

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/wire"
	"quorumta/mail"
)

// The default and maximum validity periods of an access grant.
const (
	defaultAccessLifetime = 365 * 24 * time.Hour
	maxAccessLifetime     = 5 * 365 * 24 * time.Hour
)

// Authority gives the server access to the cluster's CA. All fields are required.
type Authority struct {
	// Sign issues a certificate for a user's public key (PKIX, DER). It returns the certificate and the CA
	// certificate in PEM.
	Sign func(ctx context.Context, name string, key []byte, expires time.Time) (cert, ca string, err error)
	// CA returns the CA certificate, in PEM, that clients use to verify the admin port.
	CA func() string
	// Rotate rotates the CA on all members.
	Rotate func(ctx context.Context) (*api.RotateResponse, error)
	// Renew issues a new certificate to a member, or to all members if node is "".
	Renew func(ctx context.Context, node string) (*api.RenewResponse, error)
	// Signers returns the responsive members that have the CA key.
	Signers func(ctx context.Context) []string
}

// AccessManager grants and revokes access to the admin port and the web UI, and renews certificates.
type AccessManager struct {
	*clusterView
	authority     Authority
	trail         *audit.Trail
	lookupWebUser func(ctx context.Context, name string) WebUser
	accounts      Accounts
	credentials   *credentialManager
}

// grantAccess gives a user access to the admin port. It issues a certificate if the request has a public key, and a
// token otherwise.
func (s *AccessManager) grantAccess(ctx context.Context, q *api.AccessRequest) (*api.Access, error) {
	lifetime := time.Duration(q.LifetimeSeconds) * time.Second
	kind := "certificate"
	if len(q.Key) == 0 {
		kind = "token"
	}
	switch {
	case q.LifetimeSeconds < 0 || lifetime > maxAccessLifetime:
		return nil, invalidArgumentf("the validity period must be between 1 second and %v days", maxAccessLifetime.Hours()/24)
	case lifetime == 0 && kind == "token":
		lifetime = defaultTokenLifetime
	case lifetime == 0:
		lifetime = defaultAccessLifetime
	}
	applications, err := parseApplications(q.Applications)
	if err != nil {
		return nil, err
	}
	allow, err := parsePrivileges(q.Allow)
	if err != nil {
		return nil, err
	}
	now := s.node.Now()
	out := &api.Access{
		Name: q.Name, Role: api.StoredRole(q.Role), Applications: applications, Allow: allow, Kind: kind, By: actorName(ctx, q.By),
		Issued: api.Time{Time: now}, Expires: api.Time{Time: now.Add(lifetime)},
	}
	grant := control.Access{Name: q.Name, Role: control.Role(out.Role), Allow: allow, Expires: out.Expires.Unix(), By: out.By}
	if len(applications) > 0 {
		grant.Role = grant.Role.Limited()
		grant.Applications = applications
	}
	if kind == "token" {
		secret, text := api.NewAccessToken()
		hash := sha256.Sum256(secret)
		grant.Hash = hash[:]
		grant.Token = true
		out.Token = text
		out.CA = s.authority.CA()
	} else {
		if _, err := x509.ParsePKIXPublicKey(q.Key); err != nil {
			return nil, invalidArgumentf("cannot parse the public key: %v", err)
		}
		hash := sha256.Sum256(q.Key)
		grant.Hash = hash[:]
		out.Certificate, out.CA, err = s.authority.Sign(ctx, q.Name, q.Key, out.Expires.Time)
		if err != nil {
			return nil, err
		}
	}
	if err := s.node.Grant(ctx, grant); err != nil {
		return nil, asPreconditionError(err)
	}
	s.confirmAccess(ctx) // a node that lags only refuses the new credentials for a while
	return out, nil
}

// maxGrantApplications is the maximum number of applications in one grant.
const maxGrantApplications = 100

// parseApplications returns the canonical names of the applications to which a grant is limited. An empty list
// is an error, because it must not stand for all applications; nil does.
func parseApplications(requested []string) (names []string, err error) {
	if (requested != nil && len(requested) == 0) || len(requested) > maxGrantApplications {
		return nil, invalidArgumentf("name between 1 and %d applications, or omit the list to grant access to all mail", maxGrantApplications)
	}
	for _, text := range requested {
		a, err := mail.ParseApplication(text)
		if err != nil {
			return nil, invalidArgumentf("%v", err)
		}
		names = append(names, a.String())
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// isMapStale reports whether this node may lack changes to the cluster map, because the control group has no leader.
func (s *clusterView) isMapStale() bool { return s.node.ControlStatus().Leader == "" }

// findAccess returns the grant for one certificate or token, according to the current cluster map.
func (s *AccessManager) findAccess(ctx context.Context, q *api.FindAccessRequest) (*api.FindAccessResponse, error) {
	if err := s.syncMap(ctx); err != nil {
		return nil, err
	}
	m := s.node.Map()
	a := m.AccessByHash(q.Hash, q.Token, s.node.Now())
	if a.Role == "" {
		return &api.FindAccessResponse{}, nil
	}
	out := describeAccess(a, trustedSince(m.Authorities))
	out.CA = s.authority.CA()
	return &api.FindAccessResponse{Access: &out}, nil
}

// describeAccess converts a stored grant. since is the result of trustedSince.
func describeAccess(a control.Access, since time.Time) api.Access {
	kind := "certificate"
	if a.Token {
		kind = "token"
	}
	role, _ := a.Role.Unlimited()
	return api.Access{
		Name: a.Name, Role: string(role), Applications: a.Applications, Allow: a.Allow, Kind: kind, By: a.By,
		Issued: api.Time{Time: time.Unix(a.GrantedAt, 0)}, Expires: api.Time{Time: time.Unix(a.Expires, 0)},
		Invalidated: !a.Token && time.Unix(a.GrantedAt, 0).Before(since),
	}
}

// trustedSince returns the creation time of the oldest CA in authorities. It returns the zero time if one
// cannot be parsed, or if there are none because members trust the configured CA.
func trustedSince(authorities [][]byte) (since time.Time) {
	for _, der := range authorities {
		ca, err := x509.ParseCertificate(der)
		if err != nil {
			return time.Time{}
		}
		if created := ca.NotBefore.Add(control.Backdating); since.IsZero() || created.Before(since) {
			since = created
		}
	}
	return since
}

// rotateCA replaces the CA on all members. That invalidates the caller's certificate, so if the request has a
// public key, the caller gets a new certificate with the admin role.
func (s *AccessManager) rotateCA(ctx context.Context, q *api.RotateRequest) (*api.RotateResponse, error) {
	if _, member := s.node.Map().Member(q.Name); len(q.Key) > 0 && (member || q.Name == "") {
		return nil, invalidArgumentf("invalid administrator name %q: it must not be empty or the name of a node; choose another with --name", q.Name)
	}
	out, err := s.authority.Rotate(ctx)
	if err != nil || len(q.Key) == 0 {
		return out, err
	}
	out.Access, err = s.grantAccess(ctx, &api.AccessRequest{Name: q.Name, Role: string(control.RoleAdmin), Key: q.Key, By: q.By})
	return out, err
}

// asPreconditionError gives err the code FailedPrecondition, unless it is nil or means that the cluster could
// not reach a decision.
func asPreconditionError(err error) error {
	if err == nil || errors.Is(err, group.ErrNotLeader) || errors.Is(err, wire.ErrUnreachable) || errors.Is(err, group.ErrUnknownOutcome) {
		return err
	}
	return api.NewError(connect.CodeFailedPrecondition, err)
}
