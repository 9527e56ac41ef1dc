package site

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"quorumta/delivery/failover"
	"quorumta/delivery/route"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
)

// After one timeout, this node's path may be at fault. If another node can take over, the remaining hosts get only these
// timeouts. Skipping them instead would blame this node for a host that is down for everybody.
const (
	shortConnectTimeout  = 2 * time.Second
	shortGreetingTimeout = 15 * time.Second
)

// connector holds the state of one call of Connect.
type connector struct {
	*Site
	target   route.Target
	policy   *tlspolicy.Policy
	settings Transport
	// baseTLS is the transport's TLS configuration. Each session uses its own copy.
	baseTLS *tls.Config
	// token is the OAuth token obtained from Tokens, if any.
	token string
	// history is that of the attempt. The connector adds each session that it fails to set up.
	history *failover.History
	// probe limits the connect timeout to probeConnectTimeout.
	probe bool
}

// Connect opens a session with the first host that accepts one. It tries groups in order, the hosts of a group
// in random order, and recently failed hosts last. If the policy allows plaintext, it does not wait for TLS to
// recover. On failure the caller must call RecordConnectionFailure. policy is the TLS policy of the message; if nil, the target's
// policy applies.
func (s *Site) Connect(ctx context.Context, policy *tlspolicy.Policy) (transport.Conn, *Failure) {
	return s.ConnectNext(ctx, policy, &failover.History{Urgent: true}, failover.Step{})
}

// ConnectNext is like Connect for the attempt with history h, to which it adds every failure. If step is
// OtherAddress, it uses only the addresses of step, and its failure should not count against the destination.
func (s *Site) ConnectNext(ctx context.Context, policy *tlspolicy.Policy, h *failover.History, step failover.Step) (transport.Conn, *Failure) {
	return s.openSession(ctx, connector{policy: policy, history: h}, step)
}

// openSession adds the destination and its settings to c, and opens a session with it.
func (s *Site) openSession(ctx context.Context, c connector, step failover.Step) (transport.Conn, *Failure) {
	c.Site = s
	s.mu.Lock()
	c.target = s.target
	s.mu.Unlock()
	if c.policy == nil {
		c.policy = policyOf(c.target)
	}
	var ok bool
	c.settings, ok = s.set.transport(c.target)
	if !ok {
		return nil, localFailure("transport " + c.target.Transport + " is no longer configured")
	}
	if c.settings.Local != nil {
		return s.openLocal(ctx, c.target.Transport, c.settings.Local)
	}
	var err error
	c.baseTLS, err = c.transportTLSConfig()
	if err != nil {
		return nil, localFailure(err.Error())
	}
	c.history.Addresses = reachableAddresses(c.target)
	c.history.PlaintextAfter = s.set.o.PlaintextAfter
	if step.Action != failover.OtherAddress {
		step.Addresses = c.history.Addresses
	}
	hosts := c.candidates(step)
	if len(hosts) == 0 {
		return nil, localFailure("transport " + c.target.Transport + " cannot reach any IP address of the destination from this node")
	}
	if failure := c.getToken(ctx, hosts[0].Host); failure != nil {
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
	s.path.Refund()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == 0 {
		s.unreachable = true
	}
}

// tryHosts tries the candidates in order, for as long as failover.Next says so. It returns the first session or
// the last failure. A throttling reply takes precedence, and so does the failure of a better tier. Among the addresses
// of one host, the failure of a session says more than a failure to connect.
func (c *connector) tryHosts(ctx context.Context, hosts []candidate) (transport.Conn, *Failure) {
	var (
		lastFailure *Failure
		step        failover.Step
		throttled   []route.Host
	)
	for bestTier := hosts[0].tier; len(hosts) > 0; hosts = filterCandidates(hosts, step) {
		conn, host, failure := c.tryRace(ctx, c.nextRace(hosts))
		switch {
		case failure == nil:
			for _, h := range throttled { // later connections start with the family that works
				c.set.health.markFailed(c.endpointOf(h))
			}
			c.set.health.markWorking(c.endpointOf(host))
			c.markConnected()
			return conn, nil
		case failure.Kind == event.ErrorRouting: // a problem of this node
			return nil, failure
		case failure.Kind == event.ErrorAuth && c.set.diagnostic != nil: // the trial must describe this session
			return nil, failure
		case c.isThrottling(failure):
			throttled = append(throttled, host)
			lastFailure = failure
			failure.OtherHostsUntried = true
		case len(throttled) > 0: // keep the throttling reply
		case lastFailure != nil && lastFailure.Host == failure.Host && lastFailure.isConnectFailure() != failure.isConnectFailure():
			if lastFailure.isConnectFailure() {
				lastFailure = failure
			}
		case hosts[0].tier == bestTier:
			lastFailure = failure
		}
		c.history.TimedOut = c.history.TimedOut || failure.Kind == event.ErrorConnectTimeout || failure.Kind == event.ErrorTimeout
		c.history.Halted = ctx.Err() != nil
		step = failover.Next(c.history)
	}
	if lastFailure.Final && (step.Final != failover.AllFinal || len(c.history.Addresses) < len(c.target.Hosts)) {
		// A failure is permanent only if it applied to every host.
		lastFailure.Final = false
		lastFailure.Reply.Enhanced = "4" + strings.TrimPrefix(lastFailure.Reply.Enhanced, "5")
	}
	return nil, lastFailure
}

// tryRace opens a session with the address of race that connects first, and returns that address.
func (c *connector) tryRace(ctx context.Context, race []route.Host) (*session, route.Host, *Failure) {
	first := race[0]
	rule, policyErr := first.Policy(c.policy).RuleFor(ctx, first.Name, first.Port)
	if policyErr != nil {
		return nil, first, c.recordSessionFailure(policyFailure(first, policyErr), race...)
	}
	nc, i, err := c.dialRace(ctx, race)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return nil, first, localFailure("cannot connect because this node has too many open files; raise LimitNOFILE")
	}
	if err != nil {
		for _, h := range race {
			c.set.health.markFailed(c.endpointOf(h))
		}
		return nil, first, c.recordSessionFailure(connectFailure(first, err), race...)
	}
	conn, failure := c.sessionWithToken(ctx, rule, race[i], nc)
	if failure != nil && !failure.ViolatesTLSPolicy && !c.isThrottling(failure) {
		c.set.health.markFailed(c.endpointOf(race[i]))
	}
	return conn, race[i], failure
}

// usesShortTimeouts reports whether the short timeouts apply.
func (c *connector) usesShortTimeouts() bool { return c.history.Delegable && c.history.TimedOut }

// isThrottling reports whether f is a reply that asks us to slow down.
func (c *connector) isThrottling(f *Failure) bool {
	class := c.Classify(f.Kind, f.Reply)
	return class.Temporary && class.Action.ReducesRate()
}

// recordSessionFailure adds f to the history as the failure of hosts, and returns it.
func (c *connector) recordSessionFailure(f *Failure, hosts ...route.Host) *Failure {
	for i, h := range hosts {
		c.history.Tries = append(c.history.Tries, failover.Try{
			Address: addressOf(h), Fault: failover.NoSession, SameTurn: i > 0, FailsRequireTLS: f.Final,
		})
	}
	return f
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
	case e.Phase <= transport.PhaseHello && !e.IsConnectionLost():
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

// isConnectFailure reports whether no connection was established.
func (f *Failure) isConnectFailure() bool {
	return f.Kind == event.ErrorConnect || f.Kind == event.ErrorRefused || f.Kind == event.ErrorConnectTimeout
}

// hostAttribute returns the span attribute that names a host.
func hostAttribute(h route.Host) attribute.KeyValue {
	return attribute.String("server.address", h.Name)
}
