package control

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"time"
)

const (

	// Backdating is how long before its issue time a certificate becomes valid, to allow for clock skew. It
	// applies to certificates that name an incarnation or a person.
	Backdating = time.Hour

	// adminUnit is the organizational unit of an administrator's certificate, which never identifies a
	// member.
	adminUnit = "administrator"
)

// Certificate is the identity in a certificate issued by the cluster's CA.
type Certificate struct {
	Name string
	// Incarnation is the incarnation for which it was issued. It is empty in certificates from older versions
	// and from an operator's own tools.
	Incarnation string
	// Issued is the time of issue, in Unix seconds.
	Issued int64
	// IsAdministrator is set for an administrator's certificate, which is never a member's, whatever its name.
	IsAdministrator bool
}

// Subject returns the X.509 subject that encodes c.
func (c Certificate) Subject() pkix.Name {
	s := pkix.Name{CommonName: c.Name, Organization: []string{"quorumta"}, SerialNumber: c.Incarnation}
	if c.IsAdministrator {
		s.OrganizationalUnit = []string{adminUnit}
	}
	return s
}

// ReadCertificate extracts the identity from a certificate. It does not verify the certificate. Those that name an
// incarnation or an administrator come from our CA, which backdates them, so their issue time is later than NotBefore.
func ReadCertificate(x *x509.Certificate) Certificate {
	c := Certificate{
		Name: x.Subject.CommonName, Incarnation: x.Subject.SerialNumber,
		Issued: x.NotBefore.Unix(), IsAdministrator: slices.Contains(x.Subject.OrganizationalUnit, adminUnit),
	}
	if c.Incarnation != "" || c.IsAdministrator {
		c.Issued = x.NotBefore.Add(Backdating).Unix()
	}
	return c
}

// Admits reports whether the certificate belongs to a current member. One that names an incarnation must match
// the member's incarnation, or that of the certificate with which it joined. One that names none must not be
// older than that certificate, or it could belong to an earlier member with the same name. Until the map
// records that certificate, the name is enough.
func (m Map) Admits(c Certificate) bool {
	x, exists := m.Member(c.Name)
	switch {
	case !exists || c.IsAdministrator:
		return false
	case x.Issued == 0:
		return true
	case c.Incarnation != "":
		return c.Incarnation == x.Incarnation || c.Incarnation == x.CertifiedIncarnation
	}
	return c.Issued >= x.Issued
}

// MayHaveJoinedLater reports whether a certificate that this map does not admit is recent enough to
// belong to a node that joined after all of the map's members. Backdating allows for clock skew.
func (m Map) MayHaveJoinedLater(c Certificate) bool {
	return !slices.ContainsFunc(m.Members, func(x Member) bool { return c.Issued < x.Issued-int64(Backdating/time.Second) })
}

// Departed returns the name/incarnation pairs whose certificates this map admits and next does not.
func (m Map) Departed(next Map) (ids []string) {
	for _, x := range m.Members {
		inNext, _ := next.Member(x.Name)
		for _, incarnation := range slices.Compact([]string{x.Incarnation, x.CertifiedIncarnation}) {
			if incarnation != "" && incarnation != inNext.Incarnation && incarnation != inNext.CertifiedIncarnation {
				ids = append(ids, x.Name+"/"+incarnation)
			}
		}
	}
	return ids
}

// Renewal returns the subject of a member's next certificate. An initial member keeps the subject
// that init gave it, so that a read-only copy of its first certificate still lets it rejoin.
func (m Map) Renewal(x Member) Certificate {
	if x.CertifiedIncarnation != "" && slices.Contains(m.Control.InitialReplicas, x.RaftID()) {
		return Certificate{Name: x.Name, Incarnation: x.CertifiedIncarnation}
	}
	return Certificate{Name: x.Name, Incarnation: x.Incarnation}
}

// Inherit returns m, the first map of a cluster that replaces an earlier one, with that cluster's
// administrators, CAs, certificate cutoffs and encryption keys.
func (m Map) Inherit(previous Map) Map {
	m = m.clone()
	m.Access = slices.Clone(previous.Access)
	m.InitialAdminCutoff = previous.InitialAdminCutoff
	m.Authorities = previous.Authorities
	m.ActiveKey = previous.ActiveKey
	m.Keys = previous.Keys
	m.RetiredKeys = previous.RetiredKeys
	for i, x := range m.Members {
		if old, exists := previous.Member(x.Name); exists {
			m.Members[i].CertifiedIncarnation = old.CertifiedIncarnation
			m.Members[i].Issued = old.Issued
		}
	}
	return m
}
