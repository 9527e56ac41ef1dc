package admin

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/goroutine"
)

// caller is an authenticated client and its permissions. A user of the socket is an admin, because the socket's file
// mode controls access.
type caller struct {
	name string
	api.Permissions
}

// callerOf returns the caller of a request. One that has not been authenticated has no permissions.
func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// PermissionsOf returns the permissions that a grant gives.
func PermissionsOf(a control.Access) api.Permissions {
	if role, limited := a.Role.Unlimited(); limited {
		p := api.LimitedTo(string(role), a.Applications)
		p.Allow(a.Allow, p.Operate)
		return p
	}
	return api.Permissions{Role: string(a.Role)}
}

// authenticate identifies the caller of r: an in-process client, a socket user, a certificate or a bearer
// token. An unknown caller has no permissions.
func (s *Server) authenticate(r *http.Request) caller {
	if inProcess, ok := r.Context().Value(callerKey{}).(caller); ok {
		return inProcess
	}
	if r.TLS == nil {
		principal, _ := r.Context().Value(peerKey{}).(string)
		return caller{principal, api.Permissions{Role: string(control.RoleAdmin)}}
	}
	if len(r.TLS.PeerCertificates) > 0 {
		cert := r.TLS.PeerCertificates[0]
		return caller{"certificate " + cert.Subject.CommonName, PermissionsOf(s.node.AccessOf(cert))}
	}
	if bearer, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		if secret, err := api.ParseAccessToken(bearer); err == nil {
			if a := s.node.AccessOfToken(secret); a.Role != "" {
				return caller{"token " + a.Name, PermissionsOf(a)}
			}
		}
		return caller{name: "an invalid token"}
	}
	return caller{name: "nobody"}
}

// authorize wraps next to reject callers that lack the required role. A caller who has the role only for some
// applications never reaches next, and is served by limitedHandler instead. authorize puts the caller in
// the context, and tracks TLS connections so that they can be closed when access is revoked.
func (s *Server) authorize(next http.Handler, conns *connTracker) http.Handler {
	guard := func(h http.Handler) http.Handler {
		return goroutine.RecoverHandler(func() *slog.Logger { return s.log }, api.LimitBody(h))
	}
	unlimited := guard(next)
	limited := guard(s.limitedHandler())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := procedureAt(r.URL.Path)
		principal := s.authenticate(r)
		required := p.role
		h := unlimited
		ctx := context.WithValue(r.Context(), peerKey{}, principal.name)
		ctx = context.WithValue(ctx, callerKey{}, principal)
		if !principal.HasRole(string(required)) {
			applications := principal.Applications(string(required))
			if len(applications) == 0 || p.limitedHandler == nil {
				s.deny(w, r, principal, required)
				return
			}
			h = limited
			ctx = withScope(ctx, applications)
		}
		if s.node.Restricted() && !p.allowedOnWitness {
			s.writeError(w, r, failedPreconditionf("%s: %w", s.node.Name(), cluster.ErrRestricted))
			return
		}
		if reason := s.node.StandDownReason(); reason != nil && !p.allowedOnWitness {
			s.writeError(w, r, failedPreconditionf("%w", reason))
			return
		}
		if r.TLS != nil {
			s.Auditor.auditCredentials(r, principal)
			conns.add(r, principal, func() bool {
				current := s.authenticate(r)
				return !current.IsZero() && (principal.Role == "" || current.HasRole(principal.Role))
			})
		}
		h.ServeHTTP(w, r.WithContext(ctx))
	})
}

// deny rejects, logs and audits a request for which the caller lacks the required role.
func (s *Server) deny(w http.ResponseWriter, r *http.Request, principal caller, required control.Role) {
	if principal.IsZero() && r.TLS != nil {
		s.Auditor.recordRefusedCredentials(principal.name, r.RemoteAddr, "", invalidCredentials, "method", r.URL.Path, "role", "", "needed", string(required))
		w.Header().Set("Connection", "close")
		s.writeError(w, r, api.NewError(connect.CodePermissionDenied,
			fmt.Errorf("permission denied for %s: %s; ask a cluster administrator for new ones", principal.name, invalidCredentials)))
		return
	}
	s.log.WarnContext(r.Context(), "operator refused", "method", r.URL.Path, "by", principal.name,
		"role", principal.Role, "needed", string(required), "peer", r.RemoteAddr)
	role := fmt.Sprintf("the %q role", api.RoleName(string(required)))
	if len(principal.Applications(string(required))) > 0 {
		role += " for all applications"
	}
	if !principal.IsZero() {
		s.Auditor.auditDenied(r, principal, required)
	}
	s.writeError(w, r, api.NewError(connect.CodePermissionDenied,
		fmt.Errorf("permission denied for %s: this action requires %s, which a cluster administrator can grant", principal.name, role)))
}

// writeError responds to a request with a Connect error.
func (s *Server) writeError(w http.ResponseWriter, r *http.Request, err error) {
	if err := connecthttp.NewErrorWriter().Write(w, r, err); err != nil {
		s.log.Debug("failed to send a permission error to an admin client", "err", err)
	}
}

// connKey is the context key of a request's connection.
type connKey struct{}

// connTracker tracks the open TCP connections and the callers that have used each.
type connTracker struct {
	mu   sync.Mutex // guards open
	open map[net.Conn]map[string]func() bool
}

// add records that a caller has used the request's connection. entitled reports whether the caller still has
// its role.
func (t *connTracker) add(r *http.Request, principal caller, entitled func() bool) {
	conn, ok := r.Context().Value(connKey{}).(net.Conn)
	if !ok {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open[conn] == nil {
		t.open[conn] = map[string]func() bool{}
	}
	t.open[conn][principal.name] = entitled
}

// onStateChange is the http.Server.ConnState hook. It stops tracking connections that are closed or hijacked.
func (t *connTracker) onStateChange(conn net.Conn, s http.ConnState) {
	if s == http.StateClosed || s == http.StateHijacked {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.open, conn)
	}
}

// closeRevoked closes the connections whose callers have lost their role.
func (t *connTracker) closeRevoked(log *slog.Logger) {
	t.mu.Lock()
	var revoked []net.Conn
	for conn, all := range t.open {
		for principal, entitled := range all {
			if !entitled() {
				log.Info("closed an admin connection because its access was revoked or has expired", "by", principal, "peer", conn.RemoteAddr().String())
				revoked = append(revoked, conn)
				break
			}
		}
	}
	t.mu.Unlock()
	for _, conn := range revoked {
		_ = conn.Close()
	}
}

// accessReviewInterval is how often connections are checked for expired access.
const accessReviewInterval = 5 * time.Second

// watchAccess closes connections whose access has ended, whenever the cluster map changes and every
// accessReviewInterval, until ctx is done.
func (s *Server) watchAccess(ctx context.Context, conns *connTracker) {
	tick := time.NewTicker(accessReviewInterval)
	defer tick.Stop()
	for {
		changed := s.node.MapChanged()
		conns.closeRevoked(s.log)
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// tlsConfig returns the admin port's TLS configuration. It accepts client certificates that are signed by a
// currently trusted CA and have a role. A certificate is optional if the cluster has issued tokens. Session
// resumption is disabled so that every connection authenticates again.
func (s *Server) tlsConfig(base *tls.Config) *tls.Config {
	config := base.Clone()
	config.SessionTicketsDisabled = true
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := base.Clone()
		c.SessionTicketsDisabled = true
		if pool := s.node.AuthorityPool(); pool != nil {
			c.ClientCAs = pool
		}
		if s.node.HasTokens() {
			c.ClientAuth = tls.VerifyClientCertIfGiven
		}
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if len(state.PeerCertificates) == 0 {
				return nil // each request must then carry a token
			}
			cert := state.PeerCertificates[0]
			if s.node.RoleOf(cert) == "" {
				return &noAccessError{cert.Subject.CommonName}
			}
			return nil
		}
		return c, nil
	}
	return config
}
