package control

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"time"
)

const (
	// CertifiedLevel is the level of the format from which on the map knows
	// certificates, administrators and authorities.
	CertifiedLevel = 7

	// Backdating is how long before its issue a certificate is valid that names
	// an incarnation: the clocks of others may be behind.
	Backdating = time.Hour

	// personUnit marks, as organizational unit, the certificate of a person, which
	// is never a member's.
	personUnit = "administrator"
)

// Certificate is what a certificate of the cluster's CA says of who has it.
type Certificate struct {
	Name string
	// Incarnation is the member's that it was signed for. "" means that it does not
	// say: older versions did not write it, and an operator's own tools do not.
	Incarnation string
	// Issued is when it was signed, Unix seconds.
	Issued int64
	// Person: it is an administrator's, who is no member whatever the name.
	Person bool
}

// Subject is how a certificate says it.
func (c Certificate) Subject() pkix.Name {
	s := pkix.Name{CommonName: c.Name, Organization: []string{"quorumta"}, SerialNumber: c.Incarnation}
	if c.Person {
		s.OrganizationalUnit = []string{personUnit}
	}
	return s
}

// ReadCertificate reads what a certificate says; whether it may be believed is
// its verifier's matter.
func ReadCertificate(x *x509.Certificate) Certificate {
	c := Certificate{
		Name: x.Subject.CommonName, Incarnation: x.Subject.SerialNumber,
		Issued: x.NotBefore.Unix(), Person: slices.Contains(x.Subject.OrganizationalUnit, personUnit),
	}
	if c.Incarnation != "" || c.Person {
		c.Issued = x.NotBefore.Add(Backdating).Unix()
	}
	return c
}

// Admits reports whether the certificate is of a member as it is now. One that
// names an incarnation is good for that one alone; one that names none is good if it
// was not issued before the one with which the member came, for it may be that of
// an earlier member of the name. While the map does not know that yet, the name is
// enough.
func (m Map) Admits(c Certificate) bool {
	x, has := m.Member(c.Name)
	switch {
	case !has || c.Person:
		return false
	case x.Issued == 0:
		return true
	case c.Incarnation != "":
		return c.Incarnation == x.Incarnation || c.Incarnation == x.Certified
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
		now, _ := next.Member(x.Name)
		for _, incarnation := range slices.Compact([]string{x.Incarnation, x.Certified}) {
			if incarnation != "" && incarnation != now.Incarnation && incarnation != now.Certified {
				ids = append(ids, x.Name+"/"+incarnation)
			}
		}
	}
	return ids
}

// Renewal returns the subject of a member's next certificate. An initial member keeps the subject
// that init gave it, so that a read-only copy of its first certificate still lets it rejoin.
func (m Map) Renewal(x Member) Certificate {
	if x.Certified != "" && slices.Contains(m.Control.Founders, x.RaftID()) {
		return Certificate{Name: x.Name, Incarnation: x.Certified}
	}
	return Certificate{Name: x.Name, Incarnation: x.Incarnation}
}

// Inherit is the first map of a cluster that takes the place of another one: who may do
// what stays, and whose certificates do not count any more.
func (m Map) Inherit(before Map) Map {
	m = m.clone()
	m.Access, m.Initial, m.Authorities = slices.Clone(before.Access), before.Initial, before.Authorities
	for i, x := range m.Members {
		if old, has := before.Member(x.Name); has {
			m.Members[i].Certified, m.Members[i].Issued = old.Certified, old.Issued
		}
	}
	return m
}

// certified is a member as a map of this level has it: what older programs do not
// know stays away until none of them can be a member.
func (m Map) certified(x Member) Member {
	if m.Level < CertifiedLevel {
		x.Certified, x.Issued, x.Zone, x.Quiet, x.Witness = "", 0, "", false, false
	}
	return x
}
