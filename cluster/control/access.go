package control

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Role is an administrator's permission level. Each role includes the ones before it.
type Role string

// The viewer, operator and admin roles. The empty role permits nothing.
const (
	RoleViewer   Role = "look"
	RoleOperator Role = "operate"
	RoleAdmin    Role = "administer"
)

var roles = []Role{RoleViewer, RoleOperator, RoleAdmin}

// Includes reports whether r permits everything that other permits.
func (r Role) Includes(other Role) bool {
	return r != "" && slices.Index(roles, r) >= slices.Index(roles, other)
}

// limitedSuffix marks the stored role of an Access that is limited to some applications. Such a role includes no
// other, so a version or a caller that does not know about limits grants it nothing.
const limitedSuffix = "-limited"

// Limited returns the role to store in an Access that has Applications.
func (r Role) Limited() Role { return r + limitedSuffix }

// Unlimited reverses Limited, and reports whether r was limited.
func (r Role) Unlimited() (Role, bool) {
	base, limited := strings.CutSuffix(string(r), limitedSuffix)
	return Role(base), limited
}

// maxAccessEntries limits the number of Access entries in the map.
const maxAccessEntries = 1000

// FirstAdministrator is the name in the admin certificate that init creates. It has the admin role without an
// Access entry, until it is revoked.
const FirstAdministrator = "admin"

// Access is an administrator's permission to use the admin port.
type Access struct {
	Name string `json:"name"`
	Role Role   `json:"role,omitempty"`
	// Applications names the applications to whose mail the access is limited. If there are any, Role is the
	// result of Role.Limited.
	Applications []string `json:"applications,omitempty"`
	// Allow names the additional privileges of an operator who is limited to applications.
	Allow []string `json:"allow,omitempty"`
	// Hash is the SHA-256 of the certificate's public key, or of a token.
	Hash []byte `json:"hash,omitempty"`
	// Token is set if Hash is that of a token.
	Token bool `json:"token,omitempty"`
	// GrantedAt and Expires are Unix seconds.
	GrantedAt int64 `json:"given,omitempty"`
	Expires   int64 `json:"expires,omitempty"`
	// By names the administrator who granted or revoked the access.
	By string `json:"by,omitempty"`
}

// ErrBootstrapping is returned for decisions that must wait until a new cluster has chosen its format version,
// which takes about a second.
var ErrBootstrapping = errors.New("the cluster is still bootstrapping: try again in a moment")

// requireBootstrapped returns ErrBootstrapping until the cluster has chosen its format version.
func (m Map) requireBootstrapped() error {
	if m.FormatVersion == 0 {
		return ErrBootstrapping
	}
	return nil
}

// Grant returns the events that give an administrator access and remove expired entries. It is idempotent.
func (m Map) Grant(a Access, now time.Time) ([]Event, error) {
	a.GrantedAt = now.Unix()
	_, isMemberName := m.Member(a.Name)
	events := m.expiredAccessEvents(now)
	if err := m.requireBootstrapped(); err != nil {
		return nil, err
	}
	if err := checkRole(a); err != nil {
		return nil, err
	}
	existing := slices.IndexFunc(m.Access, func(x Access) bool { return bytes.Equal(x.Hash, a.Hash) })
	switch {
	case a.Name == "" || len(a.Hash) == 0:
		return nil, errors.New("an administrator needs a name, and a certificate or token")
	case isMemberName:
		return nil, fmt.Errorf("%s is the name of a node: choose another name for the administrator", a.Name)
	case a.Expires <= a.GrantedAt:
		return nil, errors.New("the expiry time is in the past")
	case existing >= 0 && !m.Access[existing].permitsSame(a):
		return nil, fmt.Errorf("this key already gives %s other permissions: use a new key", m.Access[existing].Name)
	case existing >= 0:
		return nil, nil // a retry after a lost response
	case len(m.Access)-len(events) >= maxAccessEntries:
		return nil, fmt.Errorf("the limit of %d administrators has been reached: revoke some first", maxAccessEntries)
	}
	return append(events, Event{Kind: Granted, Access: &a}), nil
}

// permitsSame reports whether a and b give the same permissions.
func (a Access) permitsSame(b Access) bool {
	return a.Role == b.Role && slices.Equal(a.Applications, b.Applications) && slices.Equal(a.Allow, b.Allow)
}

// checkRole returns an error unless the role, applications and privileges of a can be granted.
func checkRole(a Access) error {
	switch role, limited := a.Role.Unlimited(); {
	case !slices.Contains(roles, role), limited != (len(a.Applications) > 0):
		return fmt.Errorf("unknown role %q: use viewer, operator or admin", a.Role)
	case limited && role == RoleAdmin:
		return errors.New("an admin cannot be limited to applications: use the viewer or operator role")
	case len(a.Allow) > 0 && a.Role != RoleOperator.Limited():
		return errors.New("--allow applies only to an operator who is limited to applications: use it with --role operator and --app")
	}
	return nil
}

// expiredAccessEvents returns a Revoked event for each expired Access.
func (m Map) expiredAccessEvents(now time.Time) (events []Event) {
	for i := range m.Access {
		if m.Access[i].Expires <= now.Unix() {
			events = append(events, Event{Kind: Revoked, Access: &m.Access[i]})
		}
	}
	return events
}

// HasAccess reports whether anything that was issued for the name has not been revoked yet.
func (m Map) HasAccess(name string) bool {
	return (strings.EqualFold(name, FirstAdministrator) && m.InitialAdminCutoff == 0) ||
		slices.ContainsFunc(m.Access, func(a Access) bool { return strings.EqualFold(a.Name, name) })
}

// Revoke returns the events that revoke all certificates and tokens issued for the name so far.
func (m Map) Revoke(name, by string, now time.Time) ([]Event, error) {
	if err := m.requireBootstrapped(); err != nil {
		return nil, err
	}
	var events []Event
	for i := range m.Access {
		if strings.EqualFold(m.Access[i].Name, name) { // revoking "lena" also covers "Lena"
			revoked := m.Access[i]
			revoked.By = by
			events = append(events, Event{Kind: Revoked, Access: &revoked})
		}
	}
	if strings.EqualFold(name, FirstAdministrator) {
		events = append(events, Event{Kind: Revoked, Access: &Access{Name: name, GrantedAt: now.Unix() + 1, By: by}})
	}
	if len(events) == 0 {
		return nil, fmt.Errorf("cannot revoke %q: no certificate or token has this name; run quorumta cluster access list to see the names", name)
	}
	return events, nil
}

// applyAccess applies a Granted or Revoked event.
func (m *Map) applyAccess(e Event) error {
	if e.Access == nil {
		return errInconsistent
	}
	// Without a hash, the event revokes the FirstAdministrator certificates issued before GrantedAt.
	if e.Kind == Revoked && len(e.Access.Hash) == 0 {
		m.InitialAdminCutoff = max(m.InitialAdminCutoff, e.Access.GrantedAt)
		return nil
	}
	i := slices.IndexFunc(m.Access, func(a Access) bool { return bytes.Equal(a.Hash, e.Access.Hash) })
	switch {
	case e.Kind == Granted && i < 0:
		m.Access = append(m.Access, *e.Access)
	case e.Kind == Revoked && i >= 0:
		m.Access = slices.Delete(m.Access, i, i+1)
	default:
		return errInconsistent
	}
	return nil
}

// RoleOf returns the role that a certificate has on the admin port, or "" if it has none. hash is the SHA-256
// of its public key.
func (m Map) RoleOf(c Certificate, hash []byte, now time.Time) Role {
	switch {
	case m.Admits(c) && m.Restricted(c.Name):
		return ""
	case m.Admits(c):
		return RoleAdmin
	case c.IsAdministrator:
		return m.AccessByHash(hash, false, now).Role
	case c.Name == FirstAdministrator && c.Issued >= m.InitialAdminCutoff:
		return RoleAdmin
	}
	return ""
}

// AccessByHash returns the unexpired Access for a token or public key hash, or the zero value if there is none.
func (m Map) AccessByHash(hash []byte, token bool, now time.Time) Access {
	for _, a := range m.Access {
		if bytes.Equal(a.Hash, hash) && a.Token == token && now.Unix() < a.Expires {
			return a
		}
	}
	return Access{}
}

// maxAuthorities limits how many CAs are trusted at once.
const maxAuthorities = 4

// Trust returns the event that replaces the trusted CAs (DER certificates) with authorities. It fails unless the map's
// CAs equal expected, which detects a concurrent rotation. It is idempotent.
func (m Map) Trust(expected, authorities [][]byte) ([]Event, error) {
	switch {
	case m.requireBootstrapped() != nil:
		return nil, m.requireBootstrapped()
	case len(authorities) == 0 || len(authorities) > maxAuthorities:
		return nil, fmt.Errorf("cannot trust %d CAs: the cluster must trust from 1 to %d CAs", len(authorities), maxAuthorities)
	case slices.EqualFunc(authorities, m.Authorities, bytes.Equal):
		return nil, nil
	case !slices.EqualFunc(expected, m.Authorities, bytes.Equal):
		return nil, errors.New("another CA rotation is in progress and has just changed the list of trusted CAs; wait for it to finish")
	}
	return []Event{{Kind: AuthoritiesSet, Authorities: authorities}}, nil
}
