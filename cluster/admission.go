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
	"quorumta/cluster/identity"
	"quorumta/cluster/wire"
)

// Admits reports whether a certificate belongs to the member that it names. For a node that is not on the
// cluster map yet, the name alone is enough, because it comes from the options.
func (n *Node) Admits(c control.Certificate) bool {
	m := n.clusterMap.Current().Map
	_, known := m.Member(c.Name)
	return !known || m.Admits(c)
}

// rejectionDetail returns the text sent to a node that is rejected as a non-member: the version of this node's
// cluster map, and the incarnation that is a member under that name. It is empty if this node has never
// seen the membership change: the caller cannot have left, and this node may be the obsolete one.
func (n *Node) rejectionDetail(name string) string {
	if !n.hasSeenMembershipChange() {
		return ""
	}
	m := n.clusterMap.Current().Map
	x, _ := m.Member(name)
	return fmt.Sprintf("%d %s", m.Version, x.Incarnation)
}

// handleRejection is called with the rejectionDetail of a node that has rejected this one. It shuts this node
// down if a newer cluster map shows that it has been removed or replaced. The text can be trusted because the
// peer has authenticated as a member.
func (n *Node) handleRejection(_, reason string) {
	// reason is the peer's map version and the incarnation that its map has for this node.
	number, incarnation, _ := strings.Cut(reason, " ")
	version, err := strconv.ParseUint(number, 10, 64)
	if err != nil || version <= n.clusterMap.Current().Version || !n.identity.Admitted() || incarnation == n.identity.Incarnation() {
		return
	}
	n.shutDownAsRemoved(incarnation)
}

// shutDownAsRemoved shuts this node down with ErrRemoved. incarnation is the incarnation that has replaced it,
// or "" if the node has been removed.
func (n *Node) shutDownAsRemoved(incarnation string) {
	if incarnation != "" {
		n.stopAsObsolete(identity.Replaced, incarnation)
		return
	}
	n.stopAsObsolete(identity.Removed, "")
}

// Authorities returns the DER certificates of the CAs that the members trust, newest last. An empty result
// means that the CA in the options is trusted.
func (n *Node) Authorities() [][]byte { return n.clusterMap.Current().Authorities }

// RoleOf returns the role that a certificate has on the admin port, or "" if it has none. Members have the
// admin role, except for restricted witnesses.
func (n *Node) RoleOf(cert *x509.Certificate) control.Role { return n.AccessOf(cert).Role }

// AccessOf returns the role of a certificate, the applications to which it is limited, and its privileges for them.
func (n *Node) AccessOf(cert *x509.Certificate) control.Access {
	m := n.clusterMap.Current().Map
	c := control.ReadCertificate(cert)
	if m.Version == 0 || len(m.Members) == 0 {
		// Without a map, a node with keys cannot tell which of the configured members are witnesses.
		_, known := m.Member(c.Name)
		if _, member := n.o.Members[c.Name]; member && !c.IsAdministrator && (known || c.Name == n.o.Name || !n.wantsKeys()) {
			return control.Access{Role: control.RoleAdmin}
		}
	}
	hash := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	now := time.Now()
	grant := m.AccessByHash(hash[:], false, now)
	return control.Access{Role: m.RoleOf(c, hash[:], now), Applications: grant.Applications, Allow: grant.Allow}
}

// AccessOfToken returns the access that a token grants, or the zero value if it grants none.
func (n *Node) AccessOfToken(secret []byte) control.Access {
	hash := sha256.Sum256(secret)
	return n.clusterMap.Current().AccessByHash(hash[:], true, time.Now())
}

// MapChanged returns a channel that is closed at the next change of the cluster map.
func (n *Node) MapChanged() <-chan struct{} { return n.clusterMap.Changed() }

// certificate returns the identity in this node's own certificate, or the zero value if it has none.
func (n *Node) certificate() control.Certificate {
	c, err := wire.LocalIdentity(n.o.TLS)
	if err != nil {
		n.o.Log.Warn("cannot read this node's own certificate", "err", err)
	}
	return c
}

// AuthorityPool returns the CAs that the members trust. Nil means that the CA in the options is trusted.
func (n *Node) AuthorityPool() *x509.CertPool { return wire.NewCertPool(n.Authorities()) }

// HasTokens reports whether any administrator has an access token.
func (n *Node) HasTokens() bool {
	return slices.ContainsFunc(n.clusterMap.Current().Access, func(a control.Access) bool { return a.Token })
}
