package smtp

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// retiredListenerGrace is how long a session may start new transactions after its listener has been removed.
const retiredListenerGrace = 5 * time.Minute

// socket is a listening socket. It stays open while its address is configured, whatever else changes.
type socket struct {
	net.Listener
	// endpoint serves the connections that are accepted from now on.
	endpoint atomic.Pointer[endpoint]
}

// listenerState is shared by the successive versions of a listener that keeps its name and address.
type listenerState struct {
	// transactions numbers the transactions that have a rejected recipient.
	transactions atomic.Uint64
	// retired is set once the listener has been removed.
	retired atomic.Pointer[retirement]
}

// retirement applies to the remaining sessions of a removed listener.
type retirement struct {
	// policy is the last one that was written for the listener. Rules select listeners by name, so a later
	// policy could bounce its mail, or lack the rule that kept it from relaying.
	policy *Policy
	// deadline keeps a client from using that policy indefinitely.
	deadline time.Time
}

// policy returns the policy for the port's sessions.
func (p *endpoint) policy() *Policy {
	current := p.server.policy.Load() // first, because Commit retires a listener before it replaces the policy
	if r := p.retired.Load(); r != nil {
		return r.policy
	}
	return current
}

// isOverdue reports whether the port's sessions must end after their next transaction.
func (p *endpoint) isOverdue() bool {
	r := p.retired.Load()
	return r != nil && p.server.o.Now().After(r.deadline)
}

// ListenerChange is a replacement of a server's listeners that can no longer fail. Commit or Discard must be
// called before the next change is prepared.
type ListenerChange struct {
	server *Server
	// ports[i] will serve sockets[i].
	sockets   []*socket
	endpoints []*endpoint
	// opened holds the new sockets, and closing those that are no longer configured.
	opened, closing []*socket
}

// PrepareListeners opens the sockets that the server lacks for listeners, without affecting the current ones.
// listen opens an address; closing holds the sockets that the change will close, which may still occupy its
// port.
func (s *Server) PrepareListeners(listeners []Listener, listen func(address string, closing []net.Listener) (net.Listener, error)) (*ListenerChange, error) {
	c := &ListenerChange{server: s, sockets: make([]*socket, len(listeners)), closing: slices.Clone(*s.sockets.Load())}
	for _, sameName := range []bool{true, false} { // addresses with port 0 can repeat
		for i, l := range listeners {
			if c.sockets[i] == nil {
				c.sockets[i] = c.keepSocket(l, sameName)
			}
		}
	}
	var closing []net.Listener
	for _, k := range c.closing {
		closing = append(closing, k.Listener)
	}
	for i, l := range listeners {
		err := l.normalize(s.o.TLS)
		if err == nil && c.sockets[i] == nil {
			c.sockets[i] = &socket{}
			c.sockets[i].Listener, err = listen(l.Address, closing)
			if err == nil {
				c.opened = append(c.opened, c.sockets[i])
			}
		}
		if err != nil {
			c.Discard()
			return nil, fmt.Errorf("listener %s: %w", l.Name, err)
		}
		c.endpoints = append(c.endpoints, s.newEndpoint(l, c.sockets[i]))
	}
	return c, nil
}

// keepSocket removes the socket with the address of l from c.closing and returns it, or nil if there is none. If
// sameName is set, the listener's name must match too.
func (c *ListenerChange) keepSocket(l Listener, sameName bool) *socket {
	for i, k := range c.closing {
		if p := k.endpoint.Load(); p.Address == l.Address && (!sameName || p.Name == l.Name) {
			c.closing = slices.Delete(c.closing, i, i+1)
			return k
		}
	}
	return nil
}

// newEndpoint returns the port that will serve l on k.
func (s *Server) newEndpoint(l Listener, k *socket) *endpoint {
	p := &endpoint{Listener: l, server: s, isUnixSocket: k.Addr().Network() == "unix"}
	if old := k.endpoint.Load(); old != nil && old.Name == l.Name {
		p.listenerState = old.listenerState
		return p
	}
	p.listenerState = &listenerState{}
	p.transactions.Store(uint64(time.Now().Unix()%1000) * 1_000_000) // avoid the numbers of the previous run
	return p
}

// Commit switches to the new listeners, and to the policy that was written for them. Open sessions keep the
// settings of their listener. If that was removed, renamed or moved, they also keep the old policy, and are
// closed after the first transaction that they start more than five minutes later.
func (c *ListenerChange) Commit(policy Policy) {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	last := &retirement{policy: s.policy.Load(), deadline: s.o.Now().Add(retiredListenerGrace)}
	for _, k := range *s.sockets.Load() {
		old := k.endpoint.Load()
		if !slices.ContainsFunc(c.endpoints, func(p *endpoint) bool { return p.listenerState == old.listenerState }) {
			old.retired.Store(last)
		}
	}
	s.SetPolicy(policy)
	if s.draining {
		c.Discard()
		return
	}
	for i, p := range c.endpoints {
		p.applyLimits(s.limits.Load())
		c.sockets[i].endpoint.Store(p)
	}
	s.sockets.Store(&c.sockets)
	closeSockets(c.closing)
	s.acceptLocked(c.opened)
	c.opened = nil
}

// Discard closes the new sockets. It does nothing after Commit.
func (c *ListenerChange) Discard() {
	closeSockets(c.opened)
	c.opened = nil
}

// closeSockets closes listening sockets, which does not affect the connections that they have accepted.
func closeSockets(sockets []*socket) {
	for _, k := range sockets {
		_ = k.Close() // only frees the address
	}
}

// acceptLocked starts accepting connections on the sockets, if Run has been called.
func (s *Server) acceptLocked(sockets []*socket) {
	if !s.running {
		return
	}
	for _, k := range sockets {
		s.accepting.Go(func() error {
			err := k.acceptLoop()
			if err != nil {
				s.close()
			}
			return err
		})
	}
}

// acceptLoop accepts connections until the socket is closed.
func (k *socket) acceptLoop() error {
	for {
		conn, err := k.Accept()
		p := k.endpoint.Load()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil && p.backOffIfTemporary(err):
			continue
		case err != nil:
			return fmt.Errorf("listener %s: %w", p.Name, err)
		}
		if err := p.server.acquireSlot(conn); err != nil {
			p.rejectConnection(conn, err, false)
			continue
		}
		go p.serve(conn)
	}
}
