package site

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"

	"go.opentelemetry.io/otel/attribute"

	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/internal/security/tlspolicy"
	"quorumta/mail"
	"quorumta/queue/event"
)

// maxConnectTries is how many hosts one call of Connect tries. RFC 5321, section 5.1, recommends at least two
// addresses.
const maxConnectTries = 8

// connector holds the state of one call of Connect.
type connector struct {
	*Site
	target route.Target
	policy *tlspolicy.Policy
	how    Transport
	// baseTLS is the transport's TLS configuration. Each session uses its own copy.
	baseTLS *tls.Config
	// token is the OAuth token obtained from Tokens, if any.
	token string
}

// Connect opens a session with the first host that accepts one. It tries groups in order and the hosts of a
// group in random order, and recently failed hosts only if there are no others. On failure the caller must
// call Refused. policy is the TLS policy of the message; if nil, the target's policy applies.
func (s *Site) Connect(ctx context.Context, policy *tlspolicy.Policy) (transport.Conn, *Failure) {
	return s.connect(ctx, policy, allHosts)
}

// allHosts is the host filter that keeps every host.
func allHosts(hosts []route.Host) []route.Host { return hosts }

// connect is like Connect, restricted to the hosts that choose returns.
func (s *Site) connect(ctx context.Context, policy *tlspolicy.Policy, choose func([]route.Host) []route.Host) (transport.Conn, *Failure) {
	s.mu.Lock()
	c := connector{Site: s, target: s.target, policy: policy}
	s.mu.Unlock()
	if policy == nil {
		c.policy = policyOf(c.target)
	}
	var ok bool
	if c.how, ok = s.set.transport(c.target); !ok {
		return nil, localFailure("transport " + c.target.Transport + " is no longer configured")
	}
	if c.how.Local != nil {
		return s.openLocal(ctx, c.target.Transport, c.how.Local)
	}
	var err error
	if c.baseTLS, err = c.transportTLSConfig(); err != nil {
		return nil, localFailure(err.Error())
	}
	hosts := c.candidates(choose(c.target.Hosts))
	if len(hosts) == 0 {
		return nil, localFailure("transport " + c.target.Transport + " cannot reach any IP address of the destination from this node")
	}
	if failure := c.getToken(ctx, hosts[0]); failure != nil {
		s.markUnreachable()
		return nil, failure
	}
	conn, failure := c.tryHosts(ctx, hosts)
	if failure != nil {
		s.markUnreachable()
	}
	return conn, failure
}

// markUnreachable records that no host was reached, unless another connection is open.
func (s *Site) markUnreachable() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == 0 {
		s.missed = true
	}
}

// tryHosts tries the hosts in order and returns the first session or the last failure.
func (c *connector) tryHosts(ctx context.Context, hosts []route.Host) (transport.Conn, *Failure) {
	last := &Failure{Kind: event.ErrorConnect, Reply: mail.Reply{Enhanced: "4.4.1", Text: "no host to connect to"}}
	final := len(hosts) == len(c.target.Hosts)
	for tries := 0; len(hosts) > 0 && tries < maxConnectTries && ctx.Err() == nil; tries++ {
		same := c.raceSize(hosts)
		rule, refusal := hosts[0].Policy(c.policy).Host(ctx, hosts[0].Name, hosts[0].Port)
		if refusal != nil {
			last = policyFailure(hosts[0], refusal)
			final = final && last.Final
			hosts = hosts[same:]
			continue
		}
		nc, i, err := c.dialRace(ctx, hosts[:same])
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			return nil, localFailure("cannot connect because this node has too many open files; raise LimitNOFILE")
		}
		if err != nil {
			last, final = connectFailure(hosts[0], err), false
			for _, h := range hosts[:same] {
				c.set.health.markFailed(c.endpointOf(h))
			}
			hosts = hosts[same:]
			continue
		}
		conn, failure := c.sessionWithToken(ctx, rule, hosts[i], nc)
		if failure == nil {
			c.set.health.markWorking(c.endpointOf(hosts[i]))
			c.markConnected()
			return conn, nil
		}
		last = failure
		final = final && last.Final
		if class := c.Classify(failure.Kind, failure.Reply); class.Temporary && class.Do.Slows() {
			failure.Alone = true
			break // the destination's other hosts would reply the same
		}
		if !failure.Demand {
			c.set.health.markFailed(c.endpointOf(hosts[i]))
		}
		hosts = slices.Delete(hosts, i, i+1)
	}
	if last.Final && !(final && len(hosts) == 0 && ctx.Err() == nil) {
		// A failure is permanent only if it applied to every host.
		last.Final = false
		last.Reply.Enhanced = "4" + strings.TrimPrefix(last.Reply.Enhanced, "5")
	}
	return nil, last
}

// candidates returns the reachable hosts in the order to try them, omitting recently failed ones unless all
// have failed.
func (c *connector) candidates(hosts []route.Host) []route.Host {
	order := map[string]int{}
	for _, h := range hosts {
		if _, ok := order[h.Name]; !ok {
			order[h.Name] = rand.Int()
		}
	}
	way := c.target.Way
	all := slices.DeleteFunc(slices.Clone(hosts), func(h route.Host) bool { return !way.Reaches(h.Addr) })
	slices.SortStableFunc(all, func(a, b route.Host) int {
		return cmp.Or(a.Group-b.Group, cmp.Compare(order[a.Name], order[b.Name]), way.Before(a.Addr, b.Addr))
	})
	alive := slices.DeleteFunc(slices.Clone(all), func(h route.Host) bool { return c.set.health.isBackingOff(c.endpointOf(h)) })
	if len(alive) == 0 {
		return all
	}
	return alive
}

// raceSize returns how many leading entries of hosts are dialed in one race: the addresses of one host, of
// both families unless one is preferred.
func (c *connector) raceSize(hosts []route.Host) int {
	n := 1
	for n < len(hosts) && hosts[n].Name == hosts[0].Name && hosts[n].Port == hosts[0].Port && hosts[n].Group == hosts[0].Group &&
		c.target.Way.Before(hosts[n].Addr, hosts[0].Addr) == 0 {
		n++
	}
	return n
}

// SessionFailure converts the error that ended an open session into a Failure.
func SessionFailure(peer transport.Peer, err error) Failure {
	return *sessionFailure(peer.Host, peer.IP, err)
}

// sessionFailure classifies a session error by its phase and cause.
func sessionFailure(host, ip string, err error) *Failure {
	f := &Failure{Kind: event.ErrorLost, Host: host, IP: ip}
	f.Reply = mail.Reply{Enhanced: "4.4.2", Text: err.Error()}
	var e *transport.Error
	if !errors.As(err, &e) {
		return f
	}
	switch {
	case e.Phase == 0:
		f.Kind = event.ErrorConnect
		f.Reply.Enhanced = "4.4.1"
	case e.Phase == transport.PhaseAuth:
		f.Kind = event.ErrorAuth
		f.Reply.Enhanced = "4.7.0"
	case errors.Is(e.Err, transport.ErrNoTLS):
		f.Kind = event.ErrorTLSRequired
		f.Reply.Enhanced = "4.7.5"
	case e.Phase == transport.PhaseTLS:
		f.Kind = event.ErrorTLS
		f.Reply.Enhanced = "4.7.5"
	case e.Timeout():
		f.Kind = event.ErrorTimeout
	case e.Phase <= transport.PhaseHello && !e.Lost():
		f.Kind = event.ErrorGreeting
	}
	if e.Reply.Code != 0 {
		f.Reply = e.Reply
	}
	return f
}

// localFailure returns a temporary failure for a local problem that prevents any connection.
func localFailure(text string) *Failure {
	return &Failure{Kind: event.ErrorRouting, Reply: mail.Reply{Enhanced: "4.3.5", Text: text}}
}

// connectFailure classifies a dial error as refused, timed out or another connection error.
func connectFailure(h route.Host, err error) *Failure {
	kind := event.ErrorConnect
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		kind = event.ErrorRefused
	case errors.Is(err, errTimedOut):
		kind = event.ErrorConnectTimeout
	}
	return &Failure{
		Kind:  kind,
		Host:  h.Name,
		IP:    h.Addr.String(),
		Reply: mail.Reply{Enhanced: "4.4.1", Text: err.Error()},
	}
}

// hostAttribute returns the span attribute that names a host.
func hostAttribute(h route.Host) attribute.KeyValue {
	return attribute.String("server.address", h.Name)
}
