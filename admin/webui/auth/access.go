package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/security/clientlimit"
	"quorumta/security/login"
)

// The stored values of the viewer, operator and admin roles, as in the admin API. A user with neither a role
// nor a team has no access.
const (
	RoleViewer   = "look"
	RoleOperator = "operate"
	RoleAdmin    = "administer"
)

// User is a user of the web UI.
type User struct {
	Name string
	api.Permissions
	// CanLogOut is true if the user has a session to log out of.
	CanLogOut bool
}

// Roles lists the users and OpenID groups that have each role. "*" matches everyone who can log in. The
// prefixes "user:" and "group:" restrict an entry to one kind.
type Roles struct {
	Viewer, Operator, Admin []string
	Teams                   []Team
}

// Team lists the users and OpenID groups, as in Roles, that have a role only for the mail of some applications.
type Team struct {
	Applications, Viewer, Operator []string
	// Allow lists the api.Privileges of the operators.
	Allow []string
}

// permissions returns everything that the roles and teams permit the holder of t.
func (r Roles) permissions(t ticket) api.Permissions {
	p := api.Permissions{Role: r.highestRole(t)}
	for _, team := range r.Teams {
		switch {
		case slices.ContainsFunc(team.Operator, t.matches):
			p.Operate = append(p.Operate, team.Applications...)
			p.Allow(team.Allow, team.Applications)
		case slices.ContainsFunc(team.Viewer, t.matches):
			p.View = append(p.View, team.Applications...)
		}
	}
	return p
}

// ByName returns the permissions of the named users, and of every entry that names none of them. The key of such an
// entry is "*", a group with its prefix, or a name.
func (r Roles) ByName(users []string) map[string]api.Permissions {
	all := map[string]api.Permissions{}
	for _, name := range users {
		all[name] = r.permissions(ticket{Name: name})
	}
	for _, entry := range r.entries() {
		if group, isGroup := strings.CutPrefix(entry, groupPrefix); isGroup {
			all[entry] = r.permissions(ticket{Groups: []string{group}})
		} else {
			name := mail.FoldLogin(strings.TrimPrefix(entry, userPrefix))
			all[name] = r.permissions(ticket{Name: name})
		}
	}
	return all
}

// highestRole returns the highest role that applies to t, or "".
func (r Roles) highestRole(t ticket) string {
	for _, candidate := range []struct {
		role    string
		members []string
	}{{RoleAdmin, r.Admin}, {RoleOperator, r.Operator}, {RoleViewer, r.Viewer}} {
		if slices.ContainsFunc(candidate.members, t.matches) {
			return candidate.role
		}
	}
	return ""
}

const userPrefix, groupPrefix = "user:", "group:"

// matches reports whether a role entry applies to this user. Many providers let users choose their names, so a
// user could take the name of a group. An entry without a prefix therefore matches an OpenID user's name only
// if that is a verified address or the subject ID. No entry matches an unverified address.
func (t ticket) matches(entry string) bool {
	user, hasUserPrefix := strings.CutPrefix(entry, userPrefix)
	group, _ := strings.CutPrefix(entry, groupPrefix)
	switch {
	case entry == "*":
		return !t.GroupsOnly
	case slices.Contains(t.Groups, entry) || (!hasUserPrefix && slices.Contains(t.Groups, group)):
		return true
	// No group has matched. The name counts only if it is verified, and the entry has the user prefix or no prefix.
	case t.Unverified, !hasUserPrefix && (group != entry || t.SelfAsserted):
		return false
	}
	return t.Name != "" && mail.FoldLogin(user) == mail.FoldLogin(t.Name)
}

// entries returns the entries of all roles and teams.
func (r Roles) entries() []string {
	all := slices.Concat(r.Viewer, r.Operator, r.Admin)
	for _, team := range r.Teams {
		all = append(all, team.Viewer...)
		all = append(all, team.Operator...)
	}
	return all
}

// maxSpareGroupBytes limits the groups without a role that a session cookie carries.
const maxSpareGroupBytes = 1000

// sessionGroups returns the groups to store in a session: those that appear in any role or team, and as many others as
// fit, since they may get a role while the session lasts.
func (r Roles) sessionGroups(groups []string) (kept []string) {
	all := r.entries()
	spare := maxSpareGroupBytes
	for _, g := range groups {
		encoded, _ := json.Marshal(g) // a string always encodes
		switch {
		case slices.Contains(all, g) || slices.Contains(all, groupPrefix+g):
			kept = append(kept, g)
		case len(encoded) < spare:
			kept = append(kept, g)
			spare -= len(encoded) + 1
		}
	}
	return kept
}

// Options configures the login methods. A nil or empty field disables its method.
type Options struct {
	// Roles and Passwords apply until SetUsers replaces them.
	Roles Roles
	// Passwords is a file of password hashes. Check verifies passwords against other backends: it returns the
	// user's name, "" if the password is wrong, or an error if the result is unknown.
	Passwords *PasswordFile
	Check     func(ctx context.Context, client netip.Addr, name, password string) (string, error)
	// Fingerprint returns a fingerprint of the stored credentials of a user whom Check accepted, or "" if they
	// cannot be checked again. FingerprintValid reports whether a fingerprint is still valid. Both are nil if Check is.
	Fingerprint      func(name string) string
	FingerprintValid func(ctx context.Context, name, proof string) bool
	OpenID           *OpenID
	// HasAccess reports whether an administrator who created a login link at the given time still has access.
	// If it is nil, all do.
	HasAccess func(name string, since time.Time) bool
	// Revoked returns the time until which a user's sessions have been revoked, and whether the user must not log
	// in either. If it is nil, nobody has been revoked.
	Revoked func(name string) (at time.Time, blocked bool)
	// Record receives logins, failed logins and logouts for the audit log. It may be nil.
	Record func(api.WebLogin)
	// PermissionsOf returns the permissions of a client certificate from the cluster's CA.
	PermissionsOf func(*x509.Certificate) api.Permissions
	Keys          *Keys
	// FailedLogins counts failed logins; if it is nil, a private table is used. Lockouts optionally supplies the
	// cluster-wide lockouts.
	FailedLogins *login.Lockout
	Lockouts     func() LockoutTracker
	// ShareFailure passes a failed login to CountFailure on the other nodes. It may be nil.
	ShareFailure func(ctx context.Context, client string)
	// Secure is true if browsers connect over TLS.
	Secure bool
	Log    *slog.Logger
}

// Authenticator authenticates web UI users and manages their sessions. It is safe for concurrent use.
type Authenticator struct {
	o     Options
	users atomic.Pointer[userSettings]

	grantsMu sync.Mutex // guards grants, which holds those that RecordLostGrants has last seen
	grants   map[string]bool

	mu sync.Mutex // guards the fields below
	// confirmedAt records when each credential fingerprint was last confirmed.
	confirmedAt map[string]time.Time
	// loggedIn holds the folded names with which users have logged in by password on this node.
	loggedIn map[string]bool
}

// New returns an Authenticator with the given login methods.
func New(o Options) *Authenticator {
	if o.FailedLogins == nil {
		o.FailedLogins = new(login.Lockout)
	}
	a := &Authenticator{o: o}
	a.SetUsers(o.Roles, o.Passwords)
	return a
}

// userSettings holds the settings that can change while the web UI runs.
type userSettings struct {
	roles     Roles
	passwords *PasswordFile
}

// SetUsers replaces the roles and the password file, which may be nil. They apply to the next request of every session.
func (a *Authenticator) SetUsers(roles Roles, passwords *PasswordFile) {
	if old := a.users.Load(); passwords != nil && (old == nil || old.passwords != passwords) {
		passwords.setLogger(a.o.Log)
	}
	a.users.Store(&userSettings{roles, passwords})
	a.RecordLostGrants()
}

// Passwords returns the current password file, or nil if there is none.
func (a *Authenticator) Passwords() *PasswordFile { return a.users.Load().passwords }

// roles returns the current roles and teams.
func (a *Authenticator) roles() Roles { return a.users.Load().roles }

// ticket is the content of a session cookie or login link.
type ticket struct {
	// ID distinguishes the sessions of one user.
	ID     string   `json:"i,omitempty"`
	Name   string   `json:"n"`
	Groups []string `json:"g,omitempty"`
	// SelfAsserted means that users can choose this name at the provider, so it does not prove their identity.
	SelfAsserted bool `json:"c,omitempty"`
	// Unverified means that the name is an email address that the provider has not verified.
	Unverified bool `json:"x,omitempty"`
	// GroupsOnly means that the provider has explicitly called that address unverified, so "*" does not match either.
	GroupsOnly bool `json:"o,omitempty"`
	// Since is when the user logged in, or when the login link was created. Older versions omit it.
	Since time.Time `json:"s,omitzero"`
	// NotRecheckable means that the credentials cannot be checked again, which shortens the session.
	NotRecheckable bool      `json:"-"`
	Until          time.Time `json:"u"`
	// CredentialFingerprint is the fingerprint from Options.Proof. Older versions ignore it.
	CredentialFingerprint string `json:"p,omitempty"`
	// FileFingerprint is the fingerprint of the password file entry used to log in. Role is set for login links.
	FileFingerprint string `json:"m,omitempty"`
	Role            string `json:"r,omitempty"`
	// Root refers to the cookie with which a session began, if it has been handed over to another host.
	Root tokenReference `json:"t,omitzero"`
}

const (
	sessionCookie = "quorumta"
	// Signing purposes.
	purposeSession, purposeLink, purposeHandover = "session", "link", "handover"
	// linkLifetime is how long a login link is valid.
	linkLifetime = 5 * time.Minute
)

// Authenticate authenticates r by its client certificate or session cookie. An unknown user has no permissions. A login
// by certificate is recorded.
func (a *Authenticator) Authenticate(r *http.Request) User {
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 && a.o.PermissionsOf != nil {
		cert := r.TLS.PeerCertificates[0]
		if p := a.o.PermissionsOf(cert); !p.IsZero() {
			a.recordLogin(r, api.WebLogin{User: cert.Subject.CommonName, Method: "certificate", Continuous: true}, nil)
			return User{Name: cert.Subject.CommonName, Permissions: p}
		}
	}
	t, ok := a.sessionOf(r)
	if !ok {
		return User{}
	}
	return a.userOf(r.Context(), t)
}

// sessionOf returns the content of the session cookie of r, always with a Root, and whether its signature is valid.
func (a *Authenticator) sessionOf(r *http.Request) (t ticket, ok bool) {
	c, err := r.Cookie(sessionCookie)
	if err != nil || a.o.Keys.verifyToken(r.Context(), purposeSession, c.Value, &t) != nil {
		return t, false
	}
	t.Root = cmp.Or(t.Root, referenceTo(c.Value))
	return t, true
}

// userOf returns the user of a session, or the zero User if it has ended.
func (a *Authenticator) userOf(ctx context.Context, t ticket) User {
	if time.Now().After(t.Until) || !a.o.Keys.isValid(t.Root) || a.isRevoked(t) {
		return User{}
	}
	users := a.users.Load()
	if t.FileFingerprint != "" && (users.passwords == nil || users.passwords.fingerprint(t.Name) != t.FileFingerprint) {
		return User{} // the password was changed or the user was removed
	}
	if t.CredentialFingerprint != "" && !a.credentialsValid(ctx, t) {
		return User{}
	}
	// Only a session from a login link has a Role. It ends with the access that the user had when it began.
	if t.Role != "" && a.o.HasAccess != nil && !a.o.HasAccess(t.Name, t.Until.Add(-sessionLifetime)) {
		return User{}
	}
	if t.Role == "" && a.hasLostGrant(t, users.roles) {
		return User{}
	}
	user := User{Name: t.Name, Role: t.Role, CanLogOut: true}
	if t.Role == "" {
		user.Permissions = users.roles.permissions(t)
	}
	return user
}

// isRevoked reports whether a session or login link has been revoked with its name. Only an admin can create a link,
// so a later one is valid even if the name is blocked.
func (a *Authenticator) isRevoked(t ticket) bool {
	if a.o.Revoked == nil {
		return false
	}
	at, blocked := a.o.Revoked(t.Name)
	return (blocked && t.Role == "") || (!at.IsZero() && !t.Since.After(at))
}

// isBlocked reports whether a name must not log in.
func (a *Authenticator) isBlocked(name string) bool {
	if a.o.Revoked == nil {
		return false
	}
	_, blocked := a.o.Revoked(name)
	return blocked
}

// recordLogin passes a login, which failed unless err is nil, or a logout to the audit log.
func (a *Authenticator) recordLogin(r *http.Request, l api.WebLogin, err error) {
	if a.o.Record == nil {
		return
	}
	l.Client = ClientAddress(r)
	if peer, err := netip.ParseAddrPort(r.RemoteAddr); err == nil && !clientlimit.RequestAddr(r).IsValid() {
		l.Client = peer.Addr().Unmap().String() // a local browser, or a proxy that does not name its client
	}
	if err != nil {
		l.Error = err.Error()
	}
	a.o.Record(l)
}

// ClientAddress returns the IP address of a request's client, or "unknown" if a local proxy has not passed it on.
func ClientAddress(r *http.Request) string {
	if addr := clientlimit.RequestAddr(r); addr.IsValid() {
		return addr.String()
	}
	return "unknown"
}

const (
	// fingerprintTTL is how long a confirmed credential fingerprint is cached.
	fingerprintTTL = 30 * time.Second
	// maxFingerprints is the size at which that cache is cleared.
	maxFingerprints = 10_000
)

// credentialsValid reports whether the credentials that started the session are still valid. It caches
// positive results for fingerprintTTL.
func (a *Authenticator) credentialsValid(ctx context.Context, t ticket) bool {
	if a.o.FingerprintValid == nil {
		return false
	}
	now := time.Now()
	key := t.Name + " " + t.CredentialFingerprint
	a.mu.Lock()
	at, known := a.confirmedAt[key]
	a.mu.Unlock()
	if known && now.Sub(at) < fingerprintTTL {
		return true
	}
	valid := a.o.FingerprintValid(ctx, t.Name, t.CredentialFingerprint)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.confirmedAt == nil || len(a.confirmedAt) >= maxFingerprints {
		a.confirmedAt = map[string]time.Time{}
	}
	delete(a.confirmedAt, key)
	if valid {
		a.confirmedAt[key] = now
	}
	return valid
}

// LoginLink returns a path that logs a user in with the given role. It works once, within linkLifetime.
func (a *Authenticator) LoginLink(name, role string) string {
	return "/enter?key=" + a.o.Keys.signToken(purposeLink, ticket{Name: name, Role: role, Since: time.Now(), Until: time.Now().Add(linkLifetime)})
}

// LoginWithLink starts a session from a login link, and reports whether the link was valid. It revokes the link, so
// that it works only once.
func (a *Authenticator) LoginWithLink(w http.ResponseWriter, r *http.Request) bool {
	var t ticket
	if a.o.Keys.verifyToken(r.Context(), purposeLink, r.FormValue("key"), &t) != nil || time.Now().After(t.Until) {
		return false
	}
	if a.isRevoked(t) || (a.o.HasAccess != nil && !a.o.HasAccess(t.Name, t.Until.Add(-linkLifetime))) {
		a.recordLogin(r, api.WebLogin{User: t.Name, Method: "link"}, ErrRevoked)
		return false
	}
	if !a.o.Keys.revoke(context.WithoutCancel(r.Context()), referenceTo(r.FormValue("key")), t.Until) {
		return false
	}
	a.startSession(w, r, t, "link")
	return true
}

// startSession starts a session for the user of t.
func (a *Authenticator) startSession(w http.ResponseWriter, r *http.Request, t ticket, method string) {
	if t.Since.IsZero() {
		t.Since = time.Now()
	}
	t.ID = rand.Text()
	t.Until = time.Now().Add(sessionLifetime).Truncate(time.Second)
	if t.NotRecheckable {
		t.Until = time.Now().Add(uncheckedSessionLifetime).Truncate(time.Second)
	}
	a.setSessionCookie(w, r, t, method)
}

// setSessionCookie logs and records the login, and sets a signed session cookie.
func (a *Authenticator) setSessionCookie(w http.ResponseWriter, r *http.Request, t ticket, method string) {
	a.recordLogin(r, api.WebLogin{User: t.Name, Method: method}, nil)
	a.o.Log.InfoContext(r.Context(), "web UI login succeeded", "by", t.Name, "peer", r.RemoteAddr)
	http.SetCookie(w, a.newCookie(sessionCookie, a.o.Keys.signToken(purposeSession, t), sessionLifetime, http.SameSiteStrictMode))
}

// Logout ends the session in the browser and revokes it on all nodes.
func (a *Authenticator) Logout(w http.ResponseWriter, r *http.Request) {
	if t, ok := a.sessionOf(r); ok {
		a.o.Keys.revoke(context.WithoutCancel(r.Context()), t.Root, t.Until)
		a.recordLogin(r, api.WebLogin{User: t.Name, Logout: true}, nil)
	}
	http.SetCookie(w, a.newCookie(sessionCookie, "", -1, http.SameSiteStrictMode))
}

// newCookie builds an HttpOnly cookie. A negative lifetime deletes it.
func (a *Authenticator) newCookie(name, value string, lifetime time.Duration, site http.SameSite) *http.Cookie {
	c := &http.Cookie{Name: name, Value: value, Path: "/", HttpOnly: true, Secure: a.o.Secure, SameSite: site, MaxAge: int(lifetime / time.Second)}
	if lifetime < 0 {
		c.MaxAge = -1
	}
	return c
}

// LoginMethods reports whether password login is enabled, and the name of the OpenID provider, if any.
func (a *Authenticator) LoginMethods() (passwords bool, provider string) {
	if a.o.OpenID != nil {
		provider = a.o.OpenID.Name()
	}
	return a.Passwords() != nil || a.o.Check != nil, provider
}
