package cluster

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/wire"
)

// Admits reports whether a certificate with a member's name is that member's. A node that is
// on no map yet was named by the options, and its name is enough.
func (n *Node) Admits(c control.Certificate) bool {
	m := n.atlas.Now().Map
	_, known := m.Member(c.Name)
	return !known || m.Admits(c)
}

// refusal is what this node answers to another one that is no member: the version of the map
// here, and which incarnation of that name is a member.
func (n *Node) refusal(name string) string {
	m := n.atlas.Now().Map
	x, _ := m.Member(name)
	return fmt.Sprintf("%d %s", m.Version, x.Incarnation)
}

// refused is called when another node has refused this one, with what its refusal says. It
// ends this node if the other one has a newer map. The text can be believed: it comes over a
// connection whose other side has shown that it is a member.
func (n *Node) refused(what string) {
	number, incarnation, _ := strings.Cut(what, " ")
	version, err := strconv.ParseUint(number, 10, 64)
	if err != nil || version <= n.atlas.Now().Version || !n.identity.Admitted() || incarnation == n.identity.Incarnation() {
		return
	}
	n.resign(incarnation)
}

// resign ends this node, which is no member any more. incarnation is the one that has
// replaced it, "" where it has left the cluster.
func (n *Node) resign(incarnation string) {
	if incarnation != "" {
		n.end(fmt.Errorf("%w: incarnation %s of %s has replaced incarnation %s, so the data in %s is obsolete: "+
			"start the newer node instead, or empty the directory and run quorumta cluster join --config FILE",
			ErrRemoved, incarnation, n.o.Name, n.identity.Incarnation(), n.o.Dir))
		return
	}
	n.end(fmt.Errorf("%w: %s has left the cluster, and %s can be deleted", ErrRemoved, n.o.Name, n.o.Dir))
}

// Authorities are the certificates, DER, of the CAs that the members trust, the newest
// last; none means that of the options.
func (n *Node) Authorities() [][]byte { return n.atlas.Now().Authorities }

// Role is what an administrator may do.
type Role = control.Role

// What administrators may do.
const (
	Look       = control.Look
	Operate    = control.Operate
	Administer = control.Administer
)

// RoleOf is what the owner of the certificate may do at the admin port; "" for nothing. A
// member may do everything.
func (n *Node) RoleOf(cert *x509.Certificate) Role {
	m, c := n.atlas.Now().Map, control.ReadCertificate(cert)
	if m.Version == 0 || len(m.Members) == 0 {
		if _, member := n.o.Members[c.Name]; member && !c.Person {
			return Administer
		}
	}
	hash := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return m.RoleOf(c, hash[:], time.Now())
}

// RoleOfToken is what the owner of the token may do there, and the owner's name.
func (n *Node) RoleOfToken(secret []byte) (Role, string) {
	hash := sha256.Sum256(secret)
	a := n.atlas.Now().RoleByHash(hash[:], true, time.Now())
	return a.Role, a.Name
}

// MapChanged is closed when the map has changed since the call.
func (n *Node) MapChanged() <-chan struct{} { return n.atlas.Changed() }

// certificate is what this node's own certificate says; the zero value where there is none.
func (n *Node) certificate() control.Certificate {
	c, err := wire.Own(n.o.TLS)
	if err != nil {
		n.o.Log.Warn("cannot read this node's own certificate", "err", err)
	}
	return c
}

// Access is an administrator's right to the admin port.
type Access = control.Access

// AuthorityPool has the CAs that the members trust; nil means that of the options.
func (n *Node) AuthorityPool() *x509.CertPool { return wire.Pool(n.Authorities()) }

// HasTokens reports whether any administrator has a token.
func (n *Node) HasTokens() bool {
	return slices.ContainsFunc(n.atlas.Now().Access, func(a Access) bool { return a.Token })
}

// Backdating is how long before its issue a certificate of the cluster's begins to be valid.
const Backdating = control.Backdating
