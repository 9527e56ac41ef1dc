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

// The roles, as the admin API has them. Who has none sees nothing.
const (
	Look       = "look"
	Operate    = "operate"
	Administer = "administer"
)

// ranks are how much a role may do.
var ranks = map[string]int{Look: 1, Operate: 2, Administer: 3}

// Person is who reads.
type Person struct {
	Name, Role string
	// Leaves: there is a session that can be ended.
	Leaves bool
}

// May reports whether the person has the rights of a role.
func (p Person) May(role string) bool { return ranks[p.Role] >= ranks[role] }

// Roles say who may do what: names of people, or of groups that a provider tells. "*" is
// everybody who can log in. "user:" before a name says that a person is meant, and "group:"
// that a group is.
type Roles struct{ Look, Operate, Administer []string }

// of is the highest role of somebody.
func (r Roles) of(t ticket) string {
	for _, one := range []struct {
		role string
		who  []string
	}{{Administer, r.Administer}, {Operate, r.Operate}, {Look, r.Look}} {
		if slices.ContainsFunc(one.who, t.is) {
			return one.role
		}
	}
	return ""
}

const ofUser, ofGroup = "user:", "group:"

// is reports whether roles mean this person by a name. At many providers people choose what they
// are called, and could take a group's name: there a bare name is a group's, unless it is an
// address, for which the provider vouches, or the number that it has given.
func (t ticket) is(entry string) bool {
	person, named := strings.CutPrefix(entry, ofUser)
	group, _ := strings.CutPrefix(entry, ofGroup)
	switch {
	case entry == "*" || slices.Contains(t.Groups, entry) || !named && slices.Contains(t.Groups, group):
		return true
	case !named && (group != entry || t.Chosen):
		return false
	}
	return t.Name != "" && login.Fold(person) == login.Fold(t.Name)
}

// named are the groups that the roles speak of.
func (r Roles) named(groups []string) []string {
	all := slices.Concat(r.Look, r.Operate, r.Administer)
	return slices.DeleteFunc(slices.Clone(groups), func(g string) bool {
		return !slices.Contains(all, g) && !slices.Contains(all, ofGroup+g)
	})
}

// Options say how people come in. What is nil or empty is no way in.
type Options struct {
	Roles Roles
	// Passwords knows a file of hashes, Check other passwords: it returns who that is, "" for
	// nobody, and an error where it cannot tell.
	Passwords *File
	Check     func(ctx context.Context, client netip.Addr, name, password string) (string, error)
	// Proof tells what was stored for somebody whom Check has let in, "" where nobody can look again,
	// and Proven whether that still holds; nil where Check is.
	Proof  func(name string) string
	Proven func(ctx context.Context, name, proof string) bool
	OpenID *OpenID
	// Entitled reports whether an administrator who has drawn a link at a time still has rights; nil:
	// all have.
	Entitled func(name string, since time.Time) bool
	// RoleOf is what the owner of a certificate of the cluster's CA may do.
	RoleOf func(*x509.Certificate) string
	Keys   *Keys
	// Guesses are the wrong passwords; nil: nobody else needs to know them. Bars say who may not try
	// here; nil: all may.
	Guesses *lockout.Table
	Bars    func() Bars
	// Secure: browsers come by TLS.
	Secure bool
	Log    *slog.Logger
}

// Door lets people in.
type Door struct {
	o Options

	mu sync.Mutex // guards proofs
	// proofs are those that held at a time.
	proofs map[string]time.Time
}

// New makes a door.
func New(o Options) *Door {
	if o.Guesses == nil {
		o.Guesses = new(lockout.Table)
	}
	if o.Passwords != nil {
		o.Passwords.reports(o.Log)
	}
	return &Door{o: o}
}

// ticket is what a session's cookie says.
type ticket struct {
	// ID tells sessions apart that the same person has begun.
	ID     string   `json:"i,omitempty"`
	Name   string   `json:"n"`
	Groups []string `json:"g,omitempty"`
	// Chosen: people can choose this name at the provider, so that it proves nothing.
	Chosen bool `json:"c,omitempty"`
	// Unproven: nobody can look again whether they may still log in.
	Unproven bool      `json:"-"`
	Until    time.Time `json:"u"`
	// Proof is that of who was let in by Check. Older programs pass it over.
	Proof string `json:"p,omitempty"`
	// Mark is that of the password with which it began, Role that of a link.
	Mark string `json:"m,omitempty"`
	Role string `json:"r,omitempty"`
}

const (
	cookie = "quorumta"
	// purposes of what is signed.
	forSession, forLink = "session", "link"
	// linkLife is how long a printed link can be opened.
	linkLife = 5 * time.Minute
)

// Who finds out who asks; a Person without a role for somebody unknown.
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
	if t.Mark != "" && (d.o.Passwords == nil || d.o.Passwords.mark(t.Name) != t.Mark) {
		return Person{} // the password was changed, or the person has left
	}
	if t.Proof != "" && !d.proven(r.Context(), t) {
		return Person{}
	}
	if t.Role != "" && d.o.Entitled != nil && !d.o.Entitled(t.Name, t.Until.Add(-session)) {
		return Person{}
	}
	if t.Role == "" {
		t.Role = d.o.Roles.of(t)
	}
	return Person{Name: t.Name, Role: t.Role, Leaves: true}
}

const (
	// proofLasts is how long nobody looks again whether somebody may still log in.
	proofLasts = 30 * time.Second
	// mostProofs bounds how many are remembered.
	mostProofs = 10_000
)

// proven reports whether somebody could still log in with the password of their session.
func (d *Door) proven(ctx context.Context, t ticket) bool {
	if d.o.Proven == nil {
		return false
	}
	now, key := time.Now(), t.Name+" "+t.Proof
	d.mu.Lock()
	at, known := d.proofs[key]
	d.mu.Unlock()
	if known && now.Sub(at) < proofLasts {
		return true
	}
	holds := d.o.Proven(ctx, t.Name, t.Proof)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.proofs == nil || len(d.proofs) >= mostProofs {
		d.proofs = map[string]time.Time{}
	}
	if delete(d.proofs, key); holds {
		d.proofs[key] = now
	}
	return holds
}

// Link is a path that lets somebody in with a role for some minutes.
func (d *Door) Link(name, role string) string {
	return "/enter?key=" + d.o.Keys.seal(forLink, ticket{Name: name, Role: role, Until: time.Now().Add(linkLife)})
}

// Enter begins the session of a link; it reports whether the link holds.
func (d *Door) Enter(w http.ResponseWriter, r *http.Request) bool {
	var t ticket
	if d.o.Keys.open(r.Context(), forLink, r.FormValue("key"), &t) != nil || time.Now().After(t.Until) {
		return false
	}
	d.admit(w, r, t)
	return true
}

// admit begins a session.
func (d *Door) admit(w http.ResponseWriter, r *http.Request, t ticket) {
	t.ID, t.Until = rand.Text(), time.Now().Add(session).Truncate(time.Second)
	if t.Unproven {
		t.Until = time.Now().Add(unproven).Truncate(time.Second)
	}
	d.o.Log.InfoContext(r.Context(), "web UI login succeeded", "by", t.Name, "peer", r.RemoteAddr)
	http.SetCookie(w, d.cookie(cookie, d.o.Keys.seal(forSession, t), session, http.SameSiteStrictMode))
}

// Leave ends the session, in the browser and at all nodes.
func (d *Door) Leave(w http.ResponseWriter, r *http.Request) {
	var t ticket
	if c, err := r.Cookie(cookie); err == nil && d.o.Keys.open(r.Context(), forSession, c.Value, &t) == nil {
		d.o.Keys.end(context.WithoutCancel(r.Context()), c.Value, t.Until)
	}
	http.SetCookie(w, d.cookie(cookie, "", -1, http.SameSiteStrictMode))
}

func (d *Door) cookie(name, value string, life time.Duration, site http.SameSite) *http.Cookie {
	c := &http.Cookie{Name: name, Value: value, Path: "/", HttpOnly: true, Secure: d.o.Secure, SameSite: site, MaxAge: int(life / time.Second)}
	if life < 0 {
		c.MaxAge = -1
	}
	return c
}

// Ways are how somebody can log in: by a password here, and by a provider with this name.
func (d *Door) Ways() (passwords bool, provider string) {
	if d.o.OpenID != nil {
		provider = d.o.OpenID.Name()
	}
	return d.o.Passwords != nil || d.o.Check != nil, provider
}
