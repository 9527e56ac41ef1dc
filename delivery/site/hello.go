package site

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"time"

	"quorumta/delivery/failover"
	"quorumta/security/tlspolicy"
)

// The post-quantum key share makes a ClientHello larger than one packet, and some firewalls drop or reset such a
// handshake. The legacy settings include a small ClientHello. Where they are not permitted, the session is repeated with
// only that change. It is not a lower failover.TLSLevel, because the host is authenticated as strictly as before.

// smallHelloTTL is how long an address gets the small ClientHello first. Each expiry can cost a handshake timeout.
const smallHelloTTL = time.Hour

// classicalCurves returns Go's default key exchanges without the post-quantum ones.
func classicalCurves() []tls.CurveID {
	return []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
}

// deliverySet returns the set that delivers mail, with which a trial shares what it learns about ClientHellos.
func (s *Set) deliverySet() *Set { return cmp.Or(s.parent, s) }

// applyCachedSmallHello starts with the small ClientHello if the address has recently needed it.
func (n *negotiation) applyCachedSmallHello() {
	n.smallHello = n.mayShrinkHello() && n.set.deliverySet().health.needsSmallHello(n.endpointOf(n.host))
}

// mayShrinkHello reports whether an unanswered ClientHello would be repeated in its small form.
func (n *negotiation) mayShrinkHello() bool {
	return !n.smallHello && n.weakestLevel() == failover.Best
}

// handshakeTimeout returns the time limit for the handshake. If ctx ends early, as that of a check does, it leaves time
// for the small ClientHello.
func (n *negotiation) handshakeTimeout(ctx context.Context) time.Duration {
	limit := cmp.Or(n.settings.SMTP.Timeouts.TLS, time.Minute)
	if deadline, ok := ctx.Deadline(); ok && n.mayShrinkHello() {
		return min(limit, time.Until(deadline)/2)
	}
	return limit
}

// isHelloUnanswered reports whether err is a handshake that has timed out or was broken off before the server's first byte.
func isHelloUnanswered(err error) bool {
	var unanswered interface{ HelloUnanswered() }
	return errors.As(err, &unanswered)
}

// recordHandshake records the result of a TLS negotiation. state is nil if TLS was not established.
func (n *negotiation) recordHandshake(ctx context.Context, state *tls.ConnectionState, err error) {
	if n.mayShrinkHello() && isHelloUnanswered(err) {
		n.helloDropped = true
		return // the second handshake counts for TLS reporting
	}
	n.reportTLSResult(ctx, state, err)
	if state == nil && !tlspolicy.IsVerificationError(err) {
		return
	}
	set := n.set.deliverySet()
	switch {
	case n.helloDropped:
		if set.health.markSmallHello(n.endpointOf(n.host)) {
			set.delegations.Log.WarnContext(ctx, "the host answers only a small TLS ClientHello; omitting the post-quantum key share; check firewalls and the path MTU",
				"host", n.host.Name, "ip", n.host.Addr.String(), "for", smallHelloTTL)
		}
	case n.mayShrinkHello():
		set.health.clearSmallHello(n.endpointOf(n.host))
	}
}

// needsSmallHello reports whether the endpoint has recently answered only the small ClientHello.
func (h *health) needsSmallHello(at endpoint) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.o.Now().Before(h.entries[at].smallHelloUntil)
}

// markSmallHello remembers for smallHelloTTL that the endpoint needs the small ClientHello. It reports whether that is new.
func (h *health) markSmallHello(at endpoint) (isNew bool) {
	h.update(at, func(n *addrHealth) {
		isNew = n.smallHelloUntil.IsZero()
		n.smallHelloUntil = h.o.Now().Add(smallHelloTTL)
	})
	return isNew
}

// clearSmallHello records that the endpoint has answered the full ClientHello. An unexpired entry stays, since only some of
// the servers or paths behind the address may be affected.
func (h *health) clearSmallHello(at endpoint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n, ok := h.entries[at]; ok && !h.o.Now().Before(n.smallHelloUntil) {
		n.smallHelloUntil = time.Time{}
		h.entries[at] = n
	}
}
