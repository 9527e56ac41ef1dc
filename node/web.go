package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"

	"quorumta/admin"
	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/admin/webui"
	"quorumta/admin/webui/auth"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/rpc"
	"quorumta/internal/textfile"
	"quorumta/internal/tlsutil"
	"quorumta/security/clientlimit"
	"quorumta/security/credential"
	"quorumta/security/login"
	"quorumta/telemetry/mailflow"
)

// webOptions holds the dependencies of the web UI. Fields are required unless noted.
type webOptions struct {
	File         *config.File
	Cluster      *cluster.Node
	Sites        *admin.DeliverySites
	Destinations *admin.Destinations
	// Admin depends on the alert watcher, so only enableWebUI needs it.
	Admin *admin.Server
	// TLS is the listener's TLS configuration, or nil if there is no certificate.
	TLS *tls.Config
	// Logins holds the configured authentication backends.
	Logins *login.Logins
	// Lockouts tracks failed logins, and LoginGuard returns the lockout shared with SMTP.
	Lockouts   *login.Lockout
	LoginGuard func() auth.LockoutTracker
	// ConnectionGuard is the overload protection shared with other listeners.
	ConnectionGuard clientlimit.Guard
	// Gather reads the node's metrics.
	Gather func() ([]*dto.MetricFamily, error)
	// These fields are optional. All but Meter are those of alert.Options.
	Flow                 *mailflow.Tracker
	DeadLetters          func(context.Context) ([]alert.DeadLetter, error)
	OldMail              func(context.Context) []alert.OldMail
	Shortage             func() alert.Shortage
	Floating             alert.Floating
	Activity             *alert.Activity
	ExpectedApplications func() map[string]time.Duration
	ExpiringCredentials  func() []credential.Credential
	Meter                metric.Meter
	Log                  *slog.Logger
}

// webServices holds the alert watcher and, if configured, the web UI server.
type webServices struct {
	cluster *cluster.Node
	// settings are those with which the node has started.
	settings *value.Web
	alerts   *alert.Watcher
	webUI    *webui.Server
	// authenticator is nil if webUI is.
	authenticator *auth.Authenticator
}

// SetUsers applies the roles, teams and password file of f to a running web UI. If the file cannot be read, it returns
// the error, and the file's users have no access until it can.
func (r *webServices) SetUsers(f *config.File) (err error) {
	if r.authenticator == nil {
		return nil
	}
	passwords := r.authenticator.Passwords()
	switch path := f.Web.Passwords; {
	case path == "":
		passwords = nil
	case passwords == nil || passwords.Path() != path:
		passwords, err = auth.OpenPasswordFile(path)
	}
	r.authenticator.SetUsers(webRoles(f), passwords)
	return err
}

// Run runs both until ctx ends.
func (r *webServices) Run(ctx context.Context) error { return r.Serve(ctx, func() {}) }

// Serve is like Run, and calls listening once the web UI's port is open, or at once if there is none.
func (r *webServices) Serve(ctx context.Context, listening func()) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.alerts.Run(ctx) })
	if r.webUI != nil {
		g.Go(func() error { return r.webUI.Run(ctx, listening) })
	} else {
		listening()
	}
	return g.Wait()
}

// newWebServices creates the alert watcher and registers its RPCs. The cluster must not be running yet.
func newWebServices(o webOptions) *webServices {
	r := &webServices{cluster: o.Cluster, settings: &o.File.Web, alerts: newAlertWatcher(o)}
	callWebUser.Handle(o.Cluster, func(_ context.Context, name string) (admin.WebUser, error) { return r.lookupLocalUser(name), nil })
	return r
}

// enableWebUI adds the web UI server, if one is configured. The cluster must not be running yet.
func (r *webServices) enableWebUI(o webOptions) error {
	if o.File.Web.Listen == "" {
		return nil
	}
	if err := r.createWebServer(o); err != nil {
		return err
	}
	if err := r.SetUsers(o.File); err != nil {
		return o.File.ErrorAt("web.passwords", err.Error())
	}
	return nil
}

// RPCs for a node's web UI URL, session keys, failed logins, operation progress and forms.
const (
	callWebURL       rpc.Method[struct{}, string]                  = "view.where"
	callSessionKeys  rpc.Method[[]auth.Key, []auth.Key]            = "view.keys"
	callLoginFailure rpc.Method[string, struct{}]                  = "view.failure"
	callBulkProgress rpc.Method[string, *webui.BulkProgress]       = "view.work"
	callForm         rpc.Method[webui.FormUpdate, webui.FormState] = "view.form"
)

// createWebServer creates the web UI server, which has no users yet, and registers the RPCs that only it needs.
func (r *webServices) createWebServer(o webOptions) error {
	f := &o.File.Web
	urls := &peerURLs{cluster: o.Cluster}
	keys := auth.NewKeys(func(ctx context.Context, local []auth.Key) []auth.Key {
		urls.current() // even the first page must know where it can fail over to
		local = withOwner(local, o.Cluster.Name())
		responses := callOthers(ctx, o.Cluster, callSessionKeys, local)
		return mergeSessionKeys(local, responses, sessionSigners(o.Cluster.Nodes(), o.Cluster.Map()))
	})
	callSessionKeys.Handle(o.Cluster, func(_ context.Context, remote []auth.Key) ([]auth.Key, error) {
		return keys.Merge(keysOfSigners(sessionSigners(o.Cluster.Nodes(), o.Cluster.Map()), remote)), nil
	})
	callWebURL.Handle(o.Cluster, func(context.Context, struct{}) (string, error) { return webURL(o.File), nil })
	authenticator, err := newAuthenticator(o, keys)
	if err != nil {
		return err
	}
	tlsConfig, err := webTLSConfig(o)
	if err != nil {
		return err
	}
	callLoginFailure.Handle(o.Cluster, func(_ context.Context, client string) (struct{}, error) {
		authenticator.CountFailure(client)
		return struct{}{}, nil
	})
	server, err := webui.New(webui.Options{
		Node: o.File.Node, Listen: f.Listen, TLS: tlsConfig, Auth: authenticator, Keys: keys, Guard: o.ConnectionGuard,
		Log: o.Log, PeerURLs: urls.current, Preview: o.Admin.Configs.PreviewConfiguration,
		Sites: o.Destinations.CollectSites, SourcePositions: config.SourcePositionMapper, Records: o.Admin.Auditor, IsStale: o.Admin.IsStale,
		UpdateForm: func(ctx context.Context, node string, u webui.FormUpdate) (webui.FormState, error) {
			return callForm.Call(ctx, o.Cluster.Call, node, u)
		},
		BulkProgress: func(ctx context.Context, node, id string) (*webui.BulkProgress, error) {
			return callBulkProgress.Call(ctx, o.Cluster.Call, node, id)
		},
		ClientFor: o.Admin.ClientFor,
	})
	if err != nil {
		return err
	}
	callBulkProgress.Handle(o.Cluster, func(_ context.Context, id string) (*webui.BulkProgress, error) { return server.BulkProgress(id), nil })
	callForm.Handle(o.Cluster, func(_ context.Context, u webui.FormUpdate) (webui.FormState, error) { return server.UpdateForm(u), nil })
	r.webUI = server
	r.authenticator = authenticator
	return nil
}

// webURL returns the base webURL of a node's web UI.
func webURL(f *config.File) string {
	if f.Web.URL != "" {
		return strings.TrimSuffix(f.Web.URL, "/")
	}
	host, port, _ := net.SplitHostPort(f.Web.Listen) // already validated
	if ip, err := netip.ParseAddr(host); host == "" || (err == nil && ip.IsUnspecified()) {
		host = f.Hostname
	}
	scheme := "https"
	if f.Web.TLS == "off" {
		scheme = "http"
	}
	return scheme + "://" + net.JoinHostPort(host, port)
}

// webTLSConfig returns the web UI's TLS configuration, or nil if TLS is off. Client certificates are optional
// but must come from the cluster CA.
func webTLSConfig(o webOptions) (*tls.Config, error) {
	switch {
	case o.File.Web.TLS == "off":
		return nil, nil
	case o.TLS == nil:
		return nil, o.File.ErrorAt("web", `the web UI has no TLS certificate; configure one, or set web.tls to "off" if a proxy on this host terminates TLS`)
	}
	first, err := textfile.LoadRoots(o.File.Cluster.TLS.CA) // used until the CA is rotated
	if err != nil {
		return nil, fmt.Errorf("cannot load the cluster CA for the web UI: %w", err)
	}
	base := o.TLS.Clone()
	base.ClientAuth = tls.VerifyClientCertIfGiven
	base.ClientCAs = first
	base.NextProtos = []string{"h2", "http/1.1"}
	config := base.Clone()
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := base.Clone()
		if pool := o.Cluster.AuthorityPool(); pool != nil {
			c.ClientCAs = pool
		}
		c.SessionTicketsDisabled = true // a revoked certificate must not resume an old session
		return c, nil
	}
	return config, nil
}

// sessionOptions returns the settings of an authenticator that has no external backend.
func sessionOptions(o webOptions, keys *auth.Keys) auth.Options {
	return auth.Options{
		Keys: keys, Secure: strings.HasPrefix(webURL(o.File), "https:"), Log: o.Log, FailedLogins: o.Lockouts, Lockouts: o.LoginGuard,
		PermissionsOf: func(cert *x509.Certificate) api.Permissions { return admin.PermissionsOf(o.Cluster.AccessOf(cert)) },
		Revoked:       o.Admin.Access.WebRevocation, Record: o.Admin.Auditor.RecordLogin,
		HasAccess: func(name string, since time.Time) bool { return hasAccessSince(o.Cluster.Map(), name, since) },
	}
}

// newAuthenticator returns the web UI's authentication, with the configured backends and OpenID provider.
func newAuthenticator(o webOptions, keys *auth.Keys) (*auth.Authenticator, error) {
	f := &o.File.Web
	authenticator := sessionOptions(o, keys)
	authenticator.ShareFailure = func(ctx context.Context, client string) {
		callLoginFailure.CallAll(ctx, o.Cluster.Call, o.Cluster.LivePeers(), time.Second, client)
	}
	var err error
	if len(f.Logins) > 0 {
		authenticator.Check = func(ctx context.Context, client netip.Addr, name, password string) (string, error) {
			return o.Logins.Check(ctx, f.Logins, client, name, password)
		}
		authenticator.Fingerprint = func(name string) string { return o.Logins.Proof(f.Logins, name) }
		authenticator.FingerprintValid = func(ctx context.Context, name, proof string) bool {
			return o.Logins.VerifyProof(ctx, f.Logins, name, proof)
		}
	}
	if f.OpenID != nil {
		authenticator.OpenID, err = newOpenIDProvider(f)
		if err != nil {
			return nil, o.File.ErrorAt("web.openid", err.Error())
		}
	}
	return auth.New(authenticator), nil
}

// webRoles returns the configured roles and teams, including those of applications.
func webRoles(f *config.File) auth.Roles {
	roles := auth.Roles{Viewer: f.Web.Roles.Viewer, Operator: f.Web.Roles.Operator, Admin: f.Web.Roles.Admin}
	for _, t := range f.Web.AllTeams(f.Applications) {
		roles.Teams = append(roles.Teams, auth.Team{Applications: t.ApplicationNames(), Viewer: t.Viewer, Operator: t.Operator, Allow: t.Allow})
	}
	return roles
}

// newOpenIDProvider returns the configured OpenID provider.
func newOpenIDProvider(f *value.Web) (*auth.OpenID, error) {
	p := &auth.OpenID{Issuer: f.OpenID.Issuer, ClientID: f.OpenID.ClientID, URL: f.URL, NameClaim: f.OpenID.Name, GroupClaim: f.OpenID.Groups}
	if f.OpenID.SecretFile != "" {
		text, err := textfile.Read(f.OpenID.SecretFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read the OpenID client secret: %w", err)
		}
		p.Secret = strings.TrimSpace(string(text))
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: time.Minute}
	if f.OpenID.CA != "" {
		roots, err := textfile.LoadRoots(f.OpenID.CA)
		if err != nil {
			return nil, fmt.Errorf("cannot load the CA certificates for the OpenID provider: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	p.Client = &http.Client{Transport: tlsutil.WithSystemRoots(transport), Timeout: 10 * time.Second}
	return p, nil
}

// peerURLs caches the web UI URLs of the other nodes.
type peerURLs struct {
	cluster *cluster.Node

	mu        sync.Mutex // guards all below
	byNode    map[string]string
	fetchedAt time.Time
}

// current returns the cached URLs. It refreshes them in the background, so pages never wait: at most every
// 30 s, or every second while some are missing.
func (p *peerURLs) current() map[string]string {
	peers := len(p.cluster.LivePeers())
	p.mu.Lock()
	defer p.mu.Unlock()
	if age := time.Since(p.fetchedAt); age > 30*time.Second || (age > time.Second && len(p.byNode) < peers) {
		p.fetchedAt = time.Now()
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			found := callOthers(ctx, p.cluster, callWebURL, struct{}{})
			p.mu.Lock()
			defer p.mu.Unlock()
			next := map[string]string{}
			// an unresponsive node may return
			maps.Copy(next, p.byNode)
			for name, url := range found {
				next[name] = cmp.Or(url, next[name])
			}
			p.byNode = next
		}()
	}
	return p.byNode
}

// peerTimeout limits a call to the other members whose context has no earlier deadline.
const peerTimeout = 30 * time.Second

// callOthers calls all other live members concurrently and returns the successful responses by name.
func callOthers[Q, A any](ctx context.Context, c *cluster.Node, method rpc.Method[Q, A], q Q) map[string]A {
	return rpc.Responses(method.CallAll(ctx, c.Call, c.LivePeers(), peerTimeout, q))
}

// hasAccessSince reports whether an administrator has had access continuously since the given time. administrator is a
// caller as the admin port names it, such as "certificate NAME" or "token NAME". Callers on the local socket and
// unrestricted members need no grant.
func hasAccessSince(m control.Map, administrator string, since time.Time) bool {
	kind, name, named := strings.Cut(administrator, " ")
	if kind == "certificate" && m.Restricted(name) {
		return false
	}
	if _, member := m.Member(name); !named || member || (kind != "certificate" && kind != "token") {
		return true
	}
	if kind == "certificate" && name == control.FirstAdministrator {
		return m.InitialAdminCutoff <= since.Unix()
	}
	return slices.ContainsFunc(m.Access, func(a control.Access) bool {
		return a.Name == name && a.Role == control.RoleAdmin && a.Token == (kind == "token") && a.GrantedAt <= since.Unix() && time.Now().Unix() < a.Expires
	})
}
