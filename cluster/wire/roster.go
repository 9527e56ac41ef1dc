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

// roster is who the members are, and the open connections of each.
type roster struct {
	mu      sync.Mutex        // guards the rest, and the owner of every connection
	members map[string]string // name and address; never changed in place
	open    map[*held]struct{}
	left    map[string]time.Time // when former members left

	admits func(control.Certificate) bool // nil: every member's name is enough
}

func newRoster(members map[string]string, admits func(control.Certificate) bool) *roster {
	return &roster{members: maps.Clone(members), admits: admits, open: map[*held]struct{}{}, left: map[string]time.Time{}}
}

// held is a connection, below TLS, that ends when its member is no longer one.
type held struct {
	net.Conn
	roster *roster
	name   string // the member's; "" while it is not known
	dialed string // the address that was dialed; "" inbound
	// shown is the other side's certificate, and says what that says; nil without TLS.
	shown *x509.Certificate
	says  control.Certificate

	sent atomic.Pointer[sent] // what it counts for; nil while that is not known
	kind atomic.Uint32
}

// Close implements net.Conn.
func (h *held) Close() error {
	h.roster.mu.Lock()
	delete(h.roster.open, h)
	h.roster.mu.Unlock()
	return h.Conn.Close()
}

// hold begins to look after a connection.
func (r *roster) hold(conn net.Conn, name, dialed string) *held {
	h := &held{Conn: conn, roster: r, name: name, dialed: dialed}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[h] = struct{}{}
	return h
}

// own says whose connection it is, by a certificate where there is TLS; false means that
// it is no member's.
func (r *roster) own(h *held, says control.Certificate, shown *x509.Certificate) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.members[says.Name]; !ok || shown != nil && !r.admitsLocked(says) {
		return false
	}
	h.name, h.says, h.shown = says.Name, says, shown
	return true
}

// knows reports whether a certificate is of a member as it is now.
func (r *roster) knows(c control.Certificate) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.members[c.Name]
	return ok && r.admitsLocked(c)
}

func (r *roster) admitsLocked(c control.Certificate) bool {
	return !c.Person && (r.admits == nil || r.admits(c))
}

// farewell is for how long a former member may call without being taken for a stranger: it has to
// hear that it has left, and ends by that.
const farewell = 5 * time.Minute

// leaves reports whether a member of that name has left a moment ago.
func (r *roster) leaves(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, left := r.left[name]
	return left && time.Since(at) <= farewell
}

// address is a member's.
func (r *roster) address(name string) (string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, ok := r.members[name]
	return a, ok
}

// set replaces the members and returns the connections that must end: of who is no
// member, or shows a certificate that does not count, and to an address that no member
// has.
func (r *roster) set(members map[string]string, roots *x509.CertPool) []*held {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name := range r.members {
		if _, stays := members[name]; !stays {
			r.left[name] = time.Now()
		}
	}
	maps.DeleteFunc(r.left, func(name string, at time.Time) bool {
		_, back := members[name]
		return back || time.Since(at) > farewell
	})
	r.members = maps.Clone(members)
	var over []*held
	for h := range r.open {
		address, ok := members[h.name]
		switch {
		case h.name == "":
		case !ok, h.dialed != "" && h.dialed != address, h.shown != nil && !(r.admitsLocked(h.says) && signedBy(h.shown, roots)):
			over = append(over, h)
		}
	}
	return over
}

// signedBy reports whether one of the authorities has signed the certificate; nil are
// those that it was verified with.
func signedBy(cert *x509.Certificate, roots *x509.CertPool) bool {
	if roots == nil {
		return true
	}
	_, err := cert.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: cert.NotBefore, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err == nil
}

// SetMembers replaces name and address of all nodes, and is called again when
// Options.Admits or Options.Authorities would answer otherwise. Connections of who is no
// member any more are closed, and so are those to an address that a member has left; who
// is not a member is not let in.
func (p *Port) SetMembers(members map[string]string) {
	var roots *x509.CertPool
	if p.o.Authorities != nil {
		roots = Pool(p.o.Authorities())
	}
	p.door.settle(members)
	p.traffic.settle(nameOf(p.o.Self), members)
	for _, h := range p.roster.set(members, roots) {
		p.o.Log.Info("cluster connection closed: the member has left or moved, or its certificate is no longer accepted",
			"member", h.name, "peer", h.RemoteAddr().String())
		_ = h.Close()
	}
}

// connect opens a plain connection to a member.
func (p *Port) connect(ctx context.Context, name string) (*held, error) {
	address, ok := p.roster.address(name)
	if !ok {
		return nil, fmt.Errorf("dial %s: no such member", name)
	}
	conn, err := p.o.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	h := p.roster.hold(conn, name, address)
	if now, _ := p.roster.address(name); now != address {
		_ = h.Close()
		return nil, fmt.Errorf("dial %s: its address has changed", name)
	}
	return h, nil
}
