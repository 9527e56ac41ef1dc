package auth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/security/login"
)

// Hashes of "secret" and "other" from openssl passwd -6.
const (
	secret = "$6$saltsalt$TVLlQcbpFVof5W3Yz4DTP6gRstiNuHwwTt6GLc1E5n0U0aDehy0S5knV8wiOQSpT0Y77vwPZN.Pq.H91p5hVO1"
	other  = "$6$saltsalt$r4j7z8gOqxO9zYH/VSQ4MPgAu/GTg0.tIK5o0K3dXowoILt/JRmXmiqFa26mKioMH3Fwhg6qaU0XTibPpoJ8z."
)

// noPeers is the key exchange of a node without other members.
func noPeers(context.Context, []Key) []Key { return nil }

// visitor keeps cookies as a browser does.
type visitor struct{ jar []*http.Cookie }

func (v *visitor) request() *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	for _, c := range v.jar {
		r.AddCookie(c)
	}
	return r
}

func (v *visitor) keep(w *httptest.ResponseRecorder) {
	v.jar = append(v.jar, w.Result().Cookies()...)
}

func TestPasswordLogin(t *testing.T) {
	path := filepath.Join(t.TempDir(), "people")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("# who may look\nlena:" + secret + "\ntom:" + secret + "\n")
	file, err := OpenPasswordFile(path)
	if err != nil {
		t.Fatal(err)
	}
	d := New(Options{
		Passwords: file, Roles: Roles{Viewer: []string{"tom", "ann"}, Operator: []string{"Lena"}}, Keys: NewKeys(noPeers), Log: slog.New(slog.DiscardHandler),
		Check: func(_ context.Context, _ netip.Addr, name, password string) (string, error) {
			switch {
			case name == "down":
				return "", errors.New("no answer")
			case password == "elsewhere":
				return name, nil
			}
			return "", nil
		},
	})
	logIn := func(name, password string) (*visitor, error) {
		v, w := &visitor{}, httptest.NewRecorder()
		err := d.Login(w, v.request(), name, password)
		v.keep(w)
		return v, err
	}
	for _, x := range []struct {
		name, password, role string
		err                  error
	}{
		{"LENA", "secret", RoleOperator, nil}, {"tom", "secret", RoleViewer, nil}, {"ann", "elsewhere", RoleViewer, nil},
		{"tom", "wrong", "", ErrBadCredentials}, {"eve", "secret", "", ErrBadCredentials},
		{"eve", "elsewhere", "", ErrNoRole}, {"down", "x", "", ErrBackendUnavailable}, {"", "", "", ErrBadCredentials},
	} {
		v, err := logIn(x.name, x.password)
		if user := d.Authenticate(v.request()); !errors.Is(err, x.err) || user.Role != x.role {
			t.Errorf("Login(%s, %q) = %v, %+v, want %v and role %q", x.name, x.password, err, user, x.err, x.role)
		}
	}
	lena, err := logIn("lena", "secret")
	if err != nil {
		t.Fatal(err)
	}
	write("lena:" + other + "\nunfinished\n")
	if user := d.Authenticate(lena.request()); user.Role != "" {
		t.Errorf("Authenticate() after a password change = %+v, want no role", user)
	}
	for range login.MaxFailedAttempts {
		_, _ = logIn("tom", "wrong")
	}
	if _, err = logIn("lena", "other"); !errors.Is(err, ErrLockedOut) {
		t.Errorf("Login() after many failures = %v, want ErrOften", err)
	}
}

// Hashing a megabyte five thousand times takes seconds of CPU time.
func TestLongPasswordsAreNotHashed(t *testing.T) {
	d := New(Options{Keys: NewKeys(noPeers), Log: slog.New(slog.DiscardHandler), Check: func(context.Context, netip.Addr, string, string) (string, error) {
		t.Error("the backend was called with an oversized name or password")
		return "", nil
	}})
	for name, password := range map[string]string{"lena": strings.Repeat("x", 1<<20), strings.Repeat("x", 1<<20): "x"} {
		if err := d.Login(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/login", nil), name, password); !errors.Is(err, ErrBadCredentials) {
			t.Errorf("Login() = %v, want ErrWrong", err)
		}
	}
}

// Failed logins lock out the client with all its addresses or, behind a proxy, only the user name.
func TestLockoutKeyGroupsClients(t *testing.T) {
	for _, x := range []struct {
		a, b string // address and name
		same bool
	}{
		{"192.0.2.1 tom", "192.0.2.1 lena", true}, {"192.0.2.1 tom", "192.0.2.2 tom", false},
		{"2001:db8::1 tom", "2001:db8::2:3 lena", true}, {"2001:db8::1 tom", "2001:db8:0:1::1 tom", false},
		{" tom", " lena", false}, {" tom", " Tom", true}, // a proxy hides the client's address
	} {
		var g login.Lockout
		user := func(text string) string {
			address, name, _ := strings.Cut(text, " ")
			client, _ := netip.ParseAddr(address)
			return lockoutKey(client, name)
		}
		now := time.Now()
		for range login.MaxFailedAttempts {
			g.BeginAttempt(user(x.a), now)
		}
		if g.BeginAttempt(user(x.b), now) == x.same {
			t.Errorf("after failed logins by %q, want May(%q) = %t", x.a, x.b, !x.same)
		}
	}
}

// Concurrent attempts get no more guesses than sequential ones.
func TestConcurrentGuessesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queried atomic.Int32
		result := make(chan struct{})
		d := New(Options{Keys: NewKeys(noPeers), Log: slog.New(slog.DiscardHandler), Check: func(context.Context, netip.Addr, string, string) (string, error) {
			queried.Add(1)
			<-result
			return "", nil
		}})
		var all sync.WaitGroup
		for range 3 * login.MaxFailedAttempts {
			all.Go(func() {
				_ = d.Login(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/login", nil), "lena", "guess")
			})
		}
		synctest.Wait()
		close(result)
		if all.Wait(); queried.Load() != login.MaxFailedAttempts {
			t.Errorf("%d passwords were tried, want %d", queried.Load(), login.MaxFailedAttempts)
		}
	})
}

// One client behind a proxy does not lock out the others, and SMTP lockouts also apply here.
func TestLockoutIsPerClientAndSharedWithSMTP(t *testing.T) {
	known := &bars{}
	d := New(Options{
		Keys: NewKeys(noPeers), Log: slog.New(slog.DiscardHandler), Roles: Roles{Viewer: []string{"*"}}, Lockouts: func() LockoutTracker { return known },
		Check: func(_ context.Context, _ netip.Addr, name, password string) (string, error) {
			if password == "right" {
				return name, nil
			}
			return "", nil
		},
	})
	logIn := func(client, password string) error {
		r := httptest.NewRequest(http.MethodPost, "/login", nil)
		r.RemoteAddr = "127.0.0.1:4000"
		r.Header.Set("X-Forwarded-For", "192.0.2.7, "+client) // the first address is supplied by the client
		return d.Login(httptest.NewRecorder(), r, "otto", password)
	}
	for range login.MaxFailedAttempts + 1 {
		_ = logIn("203.0.113.66", "guess")
	}
	if err := logIn("203.0.113.66", "right"); !errors.Is(err, ErrLockedOut) {
		t.Errorf("Login() by the guessing client = %v, want ErrOften", err)
	}
	if err := logIn("192.0.2.7", "right"); err != nil {
		t.Errorf("Login() by another client = %v, want success", err)
	}
	if known.wrong != login.MaxFailedAttempts {
		t.Errorf("Bars received %d failed logins, want lockout.Most", known.wrong)
	}
	known.barred = netip.MustParseAddr("192.0.2.7")
	if err := logIn("192.0.2.7", "right"); !errors.Is(err, ErrLockedOut) {
		t.Errorf("Login() by a client locked out of SMTP = %v, want ErrOften", err)
	}
}

// bars is a LockoutTracker that locks out one address.
type bars struct {
	barred netip.Addr
	wrong  int
}

func (b *bars) IsLockedOut(_ context.Context, client netip.Addr, _ string) (bool, error) {
	return client == b.barred, nil
}

func (b *bars) RecordAttempt(_ context.Context, _ netip.Addr, _ string, right bool) {
	if !right {
		b.wrong++
	}
}

// A session from one node is valid on another, which fetches the key, and stays valid after the first node is
// gone.
func TestSessionsAreValidOnOtherNodes(t *testing.T) {
	var first, second *Keys
	first = NewKeys(func(_ context.Context, ours []Key) []Key { return second.Merge(ours) })
	second = NewKeys(func(_ context.Context, ours []Key) []Key {
		if first == nil {
			return nil
		}
		return first.Merge(ours)
	})
	log := slog.New(slog.DiscardHandler)
	v, w := &visitor{}, httptest.NewRecorder()
	a, b := New(Options{Keys: first, Log: log}), New(Options{Keys: second, Log: log})
	r := httptest.NewRequest(http.MethodGet, a.LoginLink("root", RoleAdmin), nil)
	if !a.LoginWithLink(w, r) {
		t.Fatal("Enter rejected a valid link")
	}
	v.keep(w)
	if user := b.Authenticate(v.request()); user.Role != RoleAdmin || user.Name != "root" {
		t.Errorf("Authenticate() on another node = %+v, want root as admin", user)
	}
	first = nil
	if user := b.Authenticate(v.request()); user.Role != RoleAdmin {
		t.Errorf("Authenticate() after the first node failed = %+v, want an admin", user)
	}
	v.jar[0].Value = v.jar[0].Value[:len(v.jar[0].Value)-4] + "AAAA"
	if user := b.Authenticate(v.request()); user.Role != "" {
		t.Errorf("Authenticate() with a forged signature = %+v, want no role", user)
	}
	// A link's token is not valid as a session.
	v.jar[0].Value = r.URL.Query().Get("key")
	if user := b.Authenticate(v.request()); user.Role != "" {
		t.Errorf("Authenticate() with a link's token as cookie = %+v, want no role", user)
	}
}

// members is a set of nodes, by name, that exchange keys.
type members map[string]*Keys

func (m members) add(name string) *Authenticator {
	m[name] = NewKeys(func(_ context.Context, ours []Key) (all []Key) {
		for other, k := range m {
			if other != name && m[name] != nil {
				all = append(all, k.Merge(ours)...)
			}
		}
		return all
	})
	return New(Options{Keys: m[name], Roles: Roles{Viewer: []string{"lena"}}, Log: slog.New(slog.DiscardHandler)})
}

// The other nodes reject the sessions of a removed node, which has never seen their private keys.
func TestSessionsOfRemovedMembersAreRejected(t *testing.T) {
	all := members{}
	n1, n2 := all.add("n1"), all.add("n2")
	begin := func(d *Authenticator) *visitor {
		v, w := &visitor{}, httptest.NewRecorder()
		d.startSession(w, v.request(), ticket{Name: "nobody", Role: RoleAdmin}, "link")
		v.keep(w)
		return v
	}
	before := begin(n2)
	if user := n1.Authenticate(before.request()); user.Role != RoleAdmin {
		t.Fatalf("Authenticate() with a member's session = %+v, want an admin", user)
	}
	for _, key := range all["n1"].Merge(nil) {
		text, err := json.Marshal(key)
		if err != nil || strings.Contains(string(text), base64.StdEncoding.EncodeToString(all["n1"].own.private[:32])) {
			t.Errorf("encoded key = %s, %v, want it without the private key", text, err)
		}
	}
	delete(all, "n2")
	all["n1"].exchange(t.Context())
	for _, v := range []*visitor{before, begin(n2)} {
		if user := n1.Authenticate(v.request()); user.Role != "" {
			t.Errorf("Authenticate() after the node was removed = %+v, want no role", user)
		}
	}
}

// Logging out ends that session on all nodes, and none of the user's other sessions.
func TestLogoutEndsSessionOnAllNodes(t *testing.T) {
	all := members{}
	n1, n2 := all.add("n1"), all.add("n2")
	var sessions []*visitor
	for range 2 {
		v, w := &visitor{}, httptest.NewRecorder()
		n1.startSession(w, v.request(), ticket{Name: "lena"}, "password")
		v.keep(w)
		if user := n2.Authenticate(v.request()); user.Role != RoleViewer {
			t.Fatalf("Authenticate() = %+v, want a viewer", user)
		}
		sessions = append(sessions, v)
	}
	w := httptest.NewRecorder()
	n2.Logout(w, sessions[0].request())
	if c := w.Result().Cookies(); len(c) != 1 || c[0].MaxAge >= 0 {
		t.Errorf("Leave set the cookies %v, want the session cookie deleted", c)
	}
	n3 := all.add("n3")
	for name, d := range map[string]*Authenticator{"n1": n1, "n2": n2, "n3, which has come later": n3} {
		if user := d.Authenticate(sessions[0].request()); user.Role != "" {
			t.Errorf("%s: Authenticate() after logout = %+v, want no role", name, user)
		}
		if user := d.Authenticate(sessions[1].request()); user.Role != RoleViewer {
			t.Errorf("%s: Authenticate() for another session = %+v, want a viewer", name, user)
		}
	}
}

func TestReadHashesSkipsInvalidLines(t *testing.T) {
	const unread = "line 2: expected NAME:HASH; generate a hash with openssl passwd -6"
	for text, want := range map[string]struct{ known, err string }{
		"lena:$6$x\n\n# tom\n": {"lena", ""}, "lena $6$x": {"lena", ""},
		"Lena:1\ntom\nann:2": {"ann lena", unread}, "a:1\nA:2\nA:3\nb:1": {"b", "line 2: duplicate user a\nline 3: duplicate user a"},
	} {
		hashes, err := ReadHashes([]byte(text))
		if known := strings.Join(slices.Sorted(maps.Keys(hashes)), " "); known != want.known || errorText(err) != want.err {
			t.Errorf("ReadHashes(%q) = %s, %v, want %+v", text, known, err, want)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// A user whose credentials change, and an administrator whose access is revoked, are logged out within a
// minute on all nodes.
func TestSessionsEndWhenAccessIsRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored, entitled := "first", true
		keys := NewKeys(noPeers)
		authenticator := func() *Authenticator {
			return New(Options{
				Keys: keys, Roles: Roles{Viewer: []string{"ann", "eve"}}, Log: slog.New(slog.DiscardHandler),
				Check: func(_ context.Context, _ netip.Addr, name, _ string) (string, error) { return name, nil },
				Fingerprint: func(name string) string {
					if name == "eve" {
						return "" // a backend that cannot be queried without the password
					}
					return stored
				},
				FingerprintValid: func(_ context.Context, _, proof string) bool { return proof == stored },
				HasAccess:        func(string, time.Time) bool { return entitled },
			})
		}
		first, second := authenticator(), authenticator()
		begin := func(name string) *visitor {
			v, w := &visitor{}, httptest.NewRecorder()
			if err := first.Login(w, v.request(), name, "x"); err != nil {
				t.Fatal(err)
			}
			v.keep(w)
			return v
		}
		ann, eve, linked, w := begin("ann"), begin("eve"), &visitor{}, httptest.NewRecorder()
		if !first.LoginWithLink(w, httptest.NewRequest(http.MethodGet, first.LoginLink("certificate tom", RoleAdmin), nil)) {
			t.Fatal("Enter rejected a valid link")
		}
		linked.keep(w)
		in := func(v *visitor) bool {
			a, b := first.Authenticate(v.request()).Role, second.Authenticate(v.request()).Role
			if a != b {
				t.Errorf("the role is %q on one node and %q on the other, want them equal", a, b)
			}
			return a != ""
		}
		time.Sleep(50 * time.Minute)
		if !in(ann) || !in(eve) || !in(linked) {
			t.Error("a session ended within 50 minutes")
		}
		time.Sleep(20 * time.Minute)
		if !in(ann) || in(eve) || !in(linked) {
			t.Error("after an hour, want only the session with unverifiable credentials to have ended")
		}
		stored, entitled = "second", false
		time.Sleep(time.Minute)
		if in(ann) || in(linked) {
			t.Error("a session is still valid a minute after its access ended")
		}
	})
}
