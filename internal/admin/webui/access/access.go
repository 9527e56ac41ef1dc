package access

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/security/login"
	"quorumta/internal/security/login/lockout"
)

// The stored values of the viewer, operator and admin roles, as in the admin API. A user without a role has no
// access.
const (
	Look       = "look"
	Operate    = "operate"
	Administer = "administer"
)

// ranks orders the roles by privilege.
var ranks = map[string]int{Look: 1, Operate: 2, Administer: 3}

// Person is a user of the web UI.
type Person struct {
	Name, Role string
	// Leaves is true if the user has a session to log out of.
	Leaves bool
}

// May reports whether the user has at least the given role.
func (p Person) May(role string) bool { return ranks[p.Role] >= ranks[role] }

// Roles lists the users and OpenID groups that have each role. "*" matches everyone who can log in. The
// prefixes "user:" and "group:" restrict an entry to one kind.
type Roles struct{ Look, Operate, Administer []string }

// highestRole returns the highest role that applies to t, or "".
func (r Roles) highestRole(t ticket) string {
	for _, one := range []struct {
		role string
		who  []string
	}{{Administer, r.Administer}, {Operate, r.Operate}, {Look, r.Look}} {
		if slices.ContainsFunc(one.who, t.matches) {
			return one.role
		}
	}
	return ""
}

const userPrefix, groupPrefix = "user:", "group:"

// matches reports whether a role entry applies to this user. Many providers let users choose their names, so a
// user could take the name of a group. An entry without a prefix therefore matches an OpenID user's name only
// if that is a verified address or the subject ID.
func (t ticket) matches(entry string) bool {
	person, named := strings.CutPrefix(entry, userPrefix)
	group, _ := strings.CutPrefix(entry, groupPrefix)
	switch {
	case entry == "*" || slices.Contains(t.Groups, entry) || !named && slices.Contains(t.Groups, group):
		return true
	case !named && (group != entry || t.Chosen):
		return false
	}
	return t.Name != "" && login.Fold(person) == login.Fold(t.Name)
}

// relevantGroups returns the groups that appear in any role.
func (r Roles) relevantGroups(groups []string) []string {
	all := slices.Concat(r.Look, r.Operate, r.Administer)
	return slices.DeleteFunc(slices.Clone(groups), func(g string) bool {
		return !slices.Contains(all, g) && !slices.Contains(all, groupPrefix+g)
	})
}

// Options configures the login methods. A nil or empty field disables its method.
type Options struct {
	Roles Roles
	// Passwords is a file of password hashes. Check verifies passwords against other backends: it returns the
	// user's name, "" if the password is wrong, or an error if the result is unknown.
	Passwords *File
	Check     func(ctx context.Context, client netip.Addr, name, password string) (string, error)
	// Proof returns a fingerprint of the stored credentials of a user whom Check accepted, or "" if they
	// cannot be checked again. Proven reports whether a fingerprint is still valid. Both are nil if Check is.
	Proof  func(name string) string
	Proven func(ctx context.Context, name, proof string) bool
	OpenID *OpenID
	// Entitled reports whether an administrator who created a login link at the given time still has access.
	// If it is nil, all do.
	Entitled func(name string, since time.Time) bool
	// RoleOf returns the role of a client certificate from the cluster's CA.
	RoleOf func(*x509.Certificate) string
	Keys   *Keys
	// Guesses counts failed logins; if it is nil, a private table is used. Bars optionally supplies the
	// cluster-wide lockouts.
	Guesses *lockout.Table
	Bars    func() Bars
	// Secure is true if browsers connect over TLS.
	Secure bool
	Log    *slog.Logger
}

// Door authenticates web UI users and manages their sessions. It is safe for concurrent use.
type Door struct {
	o Options

	mu sync.Mutex // guards proofs
	// proofs records when each credential fingerprint was last confirmed.
	proofs map[string]time.Time
}

// New returns a Door with the given login methods.
func New(o Options) *Door {
	if o.Guesses == nil {
		o.Guesses = new(lockout.Table)
	}
	if o.Passwords != nil {
		o.Passwords.setLogger(o.Log)
	}
	return &Door{o: o}
}

// ticket is the content of a session cookie or login link.
type ticket struct {
	// ID distinguishes the sessions of one user.
	ID     string   `json:"i,omitempty"`
	Name   string   `json:"n"`
	Groups []string `json:"g,omitempty"`
	// Chosen means that users can choose this name at the provider, so it does not prove their identity.
	Chosen bool `json:"c,omitempty"`
	// Unproven means that the credentials cannot be checked again, which shortens the session.
	Unproven bool      `json:"-"`
	Until    time.Time `json:"u"`
	// Proof is the fingerprint from Options.Proof. Older versions ignore it.
	Proof string `json:"p,omitempty"`
	// Mark is the fingerprint of the password file entry used to log in. Role is set for login links.
	Mark string `json:"m,omitempty"`
	Role string `json:"r,omitempty"`
}

const (
	cookie = "quorumta"
	// Signing purposes.
	forSession, forLink = "session", "link"
	// linkLife is how long a login link is valid.
	linkLife = 5 * time.Minute
)

// Who authenticates r by its client certificate or session cookie. An unknown user has no role.
func (d *Door) Who(r *http.Request) Person {
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 && d.o.RoleOf != nil {
		cert := r.TLS.PeerCertificates[0]
		if role := d.o.RoleOf(cert); role != "" {
			return Person{Name: cert.Subject.CommonName, Role: role}
		}
	}
	c, err := r.Cookie(cookie)
	if err != nil {
		return Person{}
	}
	var t ticket
	if d.o.Keys.open(r.Context(), forSession, c.Value, &t) != nil || time.Now().After(t.Until) {
		return Person{}
	}
	if t.Mark != "" && (d.o.Passwords == nil || d.o.Passwords.fingerprint(t.Name) != t.Mark) {
		return Person{} // the password was changed or the user was removed
	}
	if t.Proof != "" && !d.credentialsValid(r.Context(), t) {
		return Person{}
	}
	if t.Role != "" && d.o.Entitled != nil && !d.o.Entitled(t.Name, t.Until.Add(-sessionLife)) {
		return Person{}
	}
	if t.Role == "" {
		t.Role = d.o.Roles.highestRole(t)
	}
	return Person{Name: t.Name, Role: t.Role, Leaves: true}
}

const (
	// proofTTL is how long a confirmed credential fingerprint is cached.
	proofTTL = 30 * time.Second
	// maxProofs is the size at which that cache is cleared.
	maxProofs = 10_000
)

// credentialsValid reports whether the credentials that started the session are still valid. It caches
// positive results for proofTTL.
func (d *Door) credentialsValid(ctx context.Context, t ticket) bool {
	if d.o.Proven == nil {
		return false
	}
	now, key := time.Now(), t.Name+" "+t.Proof
	d.mu.Lock()
	at, known := d.proofs[key]
	d.mu.Unlock()
	if known && now.Sub(at) < proofTTL {
		return true
	}
	holds := d.o.Proven(ctx, t.Name, t.Proof)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.proofs == nil || len(d.proofs) >= maxProofs {
		d.proofs = map[string]time.Time{}
	}
	if delete(d.proofs, key); holds {
		d.proofs[key] = now
	}
	return holds
}

// Link returns a path that logs a user in with the given role. It is valid for linkLife.
func (d *Door) Link(name, role string) string {
	return "/enter?key=" + d.o.Keys.seal(forLink, ticket{Name: name, Role: role, Until: time.Now().Add(linkLife)})
}

// Enter starts a session from a login link, and reports whether the link was valid.
func (d *Door) Enter(w http.ResponseWriter, r *http.Request) bool {
	var t ticket
	if d.o.Keys.open(r.Context(), forLink, r.FormValue("key"), &t) != nil || time.Now().After(t.Until) {
		return false
	}
	d.startSession(w, r, t)
	return true
}

// startSession logs the login and sets a signed session cookie.
func (d *Door) startSession(w http.ResponseWriter, r *http.Request, t ticket) {
	t.ID, t.Until = rand.Text(), time.Now().Add(sessionLife).Truncate(time.Second)
	if t.Unproven {
		t.Until = time.Now().Add(unprovenLife).Truncate(time.Second)
	}
	d.o.Log.InfoContext(r.Context(), "web UI login succeeded", "by", t.Name, "peer", r.RemoteAddr)
	http.SetCookie(w, d.cookie(cookie, d.o.Keys.seal(forSession, t), sessionLife, http.SameSiteStrictMode))
}

// Leave ends the session in the browser and revokes it on all nodes.
func (d *Door) Leave(w http.ResponseWriter, r *http.Request) {
	var t ticket
	if c, err := r.Cookie(cookie); err == nil && d.o.Keys.open(r.Context(), forSession, c.Value, &t) == nil {
		d.o.Keys.revoke(context.WithoutCancel(r.Context()), c.Value, t.Until)
	}
	http.SetCookie(w, d.cookie(cookie, "", -1, http.SameSiteStrictMode))
}

// cookie builds an HttpOnly cookie. A negative life deletes it.
func (d *Door) cookie(name, value string, life time.Duration, site http.SameSite) *http.Cookie {
	c := &http.Cookie{Name: name, Value: value, Path: "/", HttpOnly: true, Secure: d.o.Secure, SameSite: site, MaxAge: int(life / time.Second)}
	if life < 0 {
		c.MaxAge = -1
	}
	return c
}

// Ways reports whether password login is enabled, and the name of the OpenID provider, if any.
func (d *Door) Ways() (passwords bool, provider string) {
	if d.o.OpenID != nil {
		provider = d.o.OpenID.Name()
	}
	return d.o.Passwords != nil || d.o.Check != nil, provider
}
