package control

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Role is what an administrator may do. Each role may do what those before it may.
type Role string

// The roles. An empty one may do nothing.
const (
	Look       Role = "look"
	Operate    Role = "operate"
	Administer Role = "administer"
)

var roles = []Role{Look, Operate, Administer}

// Includes reports whether the role may do what is for the other one.
func (r Role) Includes(other Role) bool {
	return r != "" && slices.Index(roles, r) >= slices.Index(roles, other)
}

// mostAccess bounds how many administrators the map has.
const mostAccess = 1000

// FirstAdministrator is the name in the certificate that init writes for the admin
// port. It needs no Access and may do everything, until it is revoked.
const FirstAdministrator = "admin"

// Access is an administrator's right to the admin port.
type Access struct {
	Name string `json:"name"`
	Role Role   `json:"role,omitempty"`
	// Hash is the SHA-256 of the certificate's public key, or of a token.
	Hash []byte `json:"hash,omitempty"`
	// Token: Hash is a token's.
	Token bool `json:"token,omitempty"`
	// Given and Expires are Unix seconds.
	Given   int64 `json:"given,omitempty"`
	Expires int64 `json:"expires,omitempty"`
	// By is who gave it, or took it away.
	By string `json:"by,omitempty"`
}

var errOldLevel = fmt.Errorf("the cluster's upgrade is not finished: this feature needs format version %d. Check quorumta cluster upgrade status, then run quorumta cluster upgrade finish", CertifiedLevel)

// ErrFounding is for decisions that wait for a new cluster's first level, a second or so.
var ErrFounding = errors.New("the cluster is still bootstrapping: try again in a moment")

// old is the error for a map whose members do not know of rights and certificates yet.
func (m Map) old() error {
	switch {
	case m.Level == 0:
		return ErrFounding
	case m.Level < CertifiedLevel:
		return errOldLevel
	}
	return nil
}

// Grant decides that an administrator gets a right. Repeating it changes nothing.
func (m Map) Grant(a Access, now time.Time) ([]Event, error) {
	a.Given = now.Unix()
	_, member := m.Member(a.Name)
	events := m.lapsed(now)
	if err := m.old(); err != nil {
		return nil, err
	}
	switch {
	case !slices.Contains(roles, a.Role):
		return nil, fmt.Errorf("unknown role %q: use viewer, operator or admin", a.Role)
	case a.Name == "" || len(a.Hash) == 0:
		return nil, errors.New("an administrator needs a name, and a certificate or token")
	case member:
		return nil, fmt.Errorf("%s is the name of a node: choose another name for the administrator", a.Name)
	case a.Expires <= a.Given:
		return nil, errors.New("the expiry time is in the past")
	case slices.ContainsFunc(m.Access, func(x Access) bool { return bytes.Equal(x.Hash, a.Hash) }):
		return nil, nil // it was given, and the answer got lost
	case len(m.Access)-len(events) >= mostAccess:
		return nil, fmt.Errorf("the limit of %d administrators has been reached: revoke some first", mostAccess)
	}
	return append(events, Event{Kind: Granted, Access: &a}), nil
}

// lapsed are the ends of the rights that have expired.
func (m Map) lapsed(now time.Time) (events []Event) {
	for i := range m.Access {
		if m.Access[i].Expires <= now.Unix() {
			events = append(events, Event{Kind: Revoked, Access: &m.Access[i]})
		}
	}
	return events
}

// Revoke decides that all certificates and tokens of the name that were given until
// now have no rights any more.
func (m Map) Revoke(name, by string, now time.Time) ([]Event, error) {
	if err := m.old(); err != nil {
		return nil, err
	}
	var events []Event
	for i := range m.Access {
		if strings.EqualFold(m.Access[i].Name, name) { // "Lena" keeps nothing when lena loses it
			gone := m.Access[i]
			gone.By = by
			events = append(events, Event{Kind: Revoked, Access: &gone})
		}
	}
	if strings.EqualFold(name, FirstAdministrator) {
		events = append(events, Event{Kind: Revoked, Access: &Access{Name: name, Given: now.Unix() + 1, By: by}})
	}
	if len(events) == 0 {
		return nil, fmt.Errorf("%q has no access to revoke: see quorumta cluster access list", name)
	}
	return events, nil
}

func (m *Map) foldAccess(e Event) error {
	if e.Access == nil {
		return errUnfit
	}
	if e.Kind == Revoked && len(e.Access.Hash) == 0 {
		m.Initial = max(m.Initial, e.Access.Given)
		return nil
	}
	i := slices.IndexFunc(m.Access, func(a Access) bool { return bytes.Equal(a.Hash, e.Access.Hash) })
	switch {
	case e.Kind == Granted && i < 0:
		m.Access = append(m.Access, *e.Access)
	case e.Kind == Revoked && i >= 0:
		m.Access = slices.Delete(m.Access, i, i+1)
	default:
		return errUnfit
	}
	return nil
}

// RoleOf is what who shows the certificate may do at the admin port, "" for nothing.
// hash is that of its public key.
func (m Map) RoleOf(c Certificate, hash []byte, now time.Time) Role {
	switch {
	case m.Admits(c):
		return Administer
	case c.Person:
		return m.RoleByHash(hash, false, now).Role
	case c.Name == FirstAdministrator && c.Issued >= m.Initial:
		return Administer
	}
	return ""
}

// RoleByHash is the right that belongs to a hash; the zero value where there is none.
func (m Map) RoleByHash(hash []byte, token bool, now time.Time) Access {
	for _, a := range m.Access {
		if bytes.Equal(a.Hash, hash) && a.Token == token && now.Unix() < a.Expires {
			return a
		}
	}
	return Access{}
}

// mostAuthorities bounds how many CAs are trusted at once.
const mostAuthorities = 4

// Trust decides which CAs the members trust in the place of those before: certificates,
// DER. Repeating it changes nothing.
func (m Map) Trust(before, authorities [][]byte) ([]Event, error) {
	switch {
	case m.old() != nil:
		return nil, m.old()
	case len(authorities) == 0 || len(authorities) > mostAuthorities:
		return nil, fmt.Errorf("cannot trust %d CAs: the number must be from 1 to %d", len(authorities), mostAuthorities)
	case slices.EqualFunc(authorities, m.Authorities, bytes.Equal):
		return nil, nil
	case !slices.EqualFunc(before, m.Authorities, bytes.Equal):
		return nil, errors.New("the trusted CAs have changed: another CA rotation is in progress")
	}
	return []Event{{Kind: Trusted, Authorities: authorities}}, nil
}
