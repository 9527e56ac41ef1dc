package wire

import (
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/cluster/control"
)

// memberTable tracks the members and their open connections.
type memberTable struct {
	mu      sync.Mutex        // guards the rest, and the owner of every connection
	members map[string]string // addresses by name; never modified in place
	open    map[*memberConn]struct{}
	leftAt  map[string]time.Time // when former members left
	updated bool                 // members no longer holds only the initial ones

	admits func(control.Certificate) bool // nil means that a member's name is enough
}

func newMemberTable(members map[string]string, admits func(control.Certificate) bool) *memberTable {
	return &memberTable{members: maps.Clone(members), admits: admits, open: map[*memberConn]struct{}{}, leftAt: map[string]time.Time{}}
}

// memberConn is a connection underneath TLS that is closed when its peer ceases to be a member.
type memberConn struct {
	net.Conn
	members *memberTable
	name    string // the member's name; "" until it is known
	dialed  string // the dialed address; "" if inbound
	// cert is the peer's certificate, or nil without TLS, and identity is its content.
	cert     *x509.Certificate
	identity control.Certificate

	sent atomic.Pointer[peerTraffic] // the member's traffic counters; nil until it is known
	kind atomic.Uint32
}

// Close implements net.Conn.
func (c *memberConn) Close() error {
	c.members.mu.Lock()
	delete(c.members.open, c)
	c.members.mu.Unlock()
	return c.Conn.Close()
}

// track registers a connection, so that it can be closed when the membership changes.
func (r *memberTable) track(conn net.Conn, name, dialed string) *memberConn {
	h := &memberConn{Conn: conn, members: r, name: name, dialed: dialed}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[h] = struct{}{}
	return h
}

// assignOwner associates a connection with a member, after checking the certificate if there is one. It
// returns false if the peer is not a member.
func (r *memberTable) assignOwner(conn *memberConn, subject control.Certificate, peerCert *x509.Certificate) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.members[subject.Name]; !ok || (peerCert != nil && !r.admitsLocked(subject)) {
		return false
	}
	conn.name = subject.Name
	conn.identity = subject
	conn.cert = peerCert
	return true
}

// isMember reports whether the certificate belongs to a current member.
func (r *memberTable) isMember(c control.Certificate) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.members[c.Name]
	return ok && r.admitsLocked(c)
}

// admitsLocked reports whether the certificate is a node's and passes Options.Admits.
func (r *memberTable) admitsLocked(c control.Certificate) bool {
	return !c.IsAdministrator && (r.admits == nil || r.admits(c))
}

// churnGrace is how long after a node's removal, or the issue of its certificate, its rejected connections are
// logged as expected events.
const churnGrace = 5 * time.Minute

// leftRecently reports whether a member with the name was removed within churnGrace.
func (r *memberTable) leftRecently(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, left := r.leftAt[name]
	return left && time.Since(at) <= churnGrace
}

// isUpdated reports whether setMembers has been called. Until then, members that joined later are unknown.
func (r *memberTable) isUpdated() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.updated
}

// address returns a member's address, and whether it is a member.
func (r *memberTable) address(name string) (string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, ok := r.members[name]
	return a, ok
}

// setMembers replaces the members, and returns the connections to close: those of non-members, those whose
// certificate is no longer accepted, and those to a member's old address.
func (r *memberTable) setMembers(members map[string]string, roots *x509.CertPool) []*memberConn {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name := range r.members {
		if _, remains := members[name]; !remains {
			r.leftAt[name] = time.Now()
		}
	}
	maps.DeleteFunc(r.leftAt, func(name string, at time.Time) bool {
		_, rejoined := members[name]
		return rejoined || time.Since(at) > churnGrace
	})
	r.members = maps.Clone(members)
	r.updated = true
	var toClose []*memberConn
	for h := range r.open {
		address, ok := members[h.name]
		if h.name == "" {
			continue
		}
		moved := h.dialed != "" && h.dialed != address
		if !ok || moved || (h.cert != nil && !(r.admitsLocked(h.identity) && signedBy(h.cert, roots))) {
			toClose = append(toClose, h)
		}
	}
	return toClose
}

// signedBy reports whether one of the roots has signed the certificate. Nil roots means that the CAs are
// unchanged, so the result is true.
func signedBy(cert *x509.Certificate, roots *x509.CertPool) bool {
	if roots == nil {
		return true
	}
	_, err := cert.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: cert.NotBefore, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err == nil
}

// SetMembers replaces the names and addresses of all members. It must also be called when the results of
// Options.Admits or Options.Authorities change. It closes the connections of former members, and those to a
// member's old address.
func (p *Port) SetMembers(members map[string]string) {
	var roots *x509.CertPool
	if p.o.Authorities != nil {
		roots = NewCertPool(p.o.Authorities())
	}
	p.handshakes.addMembers(members)
	p.traffic.setMembers(control.NameOf(p.o.Self), members)
	for _, h := range p.members.setMembers(members, roots) {
		p.o.Log.Info("cluster connection closed: the member has left or moved, or its certificate is no longer accepted",
			"member", h.name, "peer", h.RemoteAddr().String())
		_ = h.Close()
	}
}

// connect opens a connection to a member, without TLS.
func (p *Port) connect(ctx context.Context, name string) (*memberConn, error) {
	address, ok := p.members.address(name)
	if !ok {
		return nil, fmt.Errorf("cannot connect to %s: no such member", name)
	}
	conn, err := p.o.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	h := p.members.track(conn, name, address)
	if now, _ := p.members.address(name); now != address {
		_ = h.Close()
		return nil, fmt.Errorf("cannot connect to %s: its address has changed", name)
	}
	return h, nil
}
