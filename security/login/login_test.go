package login

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/mail"
)

// backEnd adapts a function to Backend.
type backEnd func(ctx context.Context, a Attempt) (Result, error)

func (f backEnd) Check(ctx context.Context, a Attempt) (Result, error) { return f(ctx, a) }
func (backEnd) Close() error                                           { return nil }

// knows returns a backend with one user.
func knows(login, password string) backEnd {
	return func(_ context.Context, a Attempt) (Result, error) {
		if a.Login == login && a.Password == password {
			return Result{Login: login}, nil
		}
		return Result{}, nil
	}
}

func away(context.Context, Attempt) (Result, error) { return Result{}, errors.New("it is away") }

func hangs(ctx context.Context, _ Attempt) (Result, error) {
	<-ctx.Done()
	return Result{}, ctx.Err()
}

// lines is a log buffer that is safe for concurrent use.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func logins(t *testing.T, sources ...*Source) (*Logins, *lines) {
	t.Helper()
	log := &lines{}
	l, err := New(slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})), noop.Meter{})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range sources {
		if s.Timeout == 0 {
			s.Timeout = 10 * time.Second
		}
	}
	l.Set(sources)
	return l, log
}

var client = netip.MustParseAddr("192.0.2.7")

// Any backend can accept a login even if others are down. If none accepts, a failed backend makes the result
// an error rather than a rejection.
func TestCheckCombinesBackendResults(t *testing.T) {
	ann, bob := knows("ann", "secret"), knows("bob", "sesame")
	for name, c := range map[string]struct {
		sources         []backEnd
		login, password string
		want            string
		fails           bool
	}{
		"as typed":        {[]backEnd{knows("Scanner", "x")}, "Scanner", "x", "scanner", false},
		"other case":      {[]backEnd{knows("Scanner", "x")}, "scanner", "x", "", false},
		"first":           {[]backEnd{ann, bob}, "ann", "secret", "ann", false},
		"second":          {[]backEnd{ann, bob}, "bob", "sesame", "bob", false},
		"wrong":           {[]backEnd{ann, bob}, "bob", "secret", "", false},
		"first is away":   {[]backEnd{away, bob}, "bob", "sesame", "bob", false},
		"last is away":    {[]backEnd{bob, away}, "bob", "sesame", "bob", false},
		"nobody can tell": {[]backEnd{away, bob}, "bob", "secret", "", true},
		"nor here":        {[]backEnd{bob, away}, "bob", "secret", "", true},
		"hangs":           {[]backEnd{hangs, bob}, "bob", "sesame", "bob", false},
		"hangs, wrong":    {[]backEnd{hangs, bob}, "bob", "secret", "", true},
		"no password":     {[]backEnd{away}, "bob", "", "", false},
		"no name":         {[]backEnd{away}, " ", "x", "", false},
		"long":            {[]backEnd{away}, "bob", strings.Repeat("x", 2000), "", false},
		"line end":        {[]backEnd{away}, "bob\nfoo", "x", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var sources []*Source
				var names []string
				for i, b := range c.sources {
					names = append(names, string(rune('a'+i)))
					sources = append(sources, &Source{Name: names[i], Backend: b})
				}
				l, log := logins(t, sources...)
				for _, timeout := range []time.Duration{hedgeDelay, 0} { // the second round tries the failed backend last
					if strings.HasPrefix(name, "hangs, wrong") {
						timeout = 10 * time.Second
					}
					start := time.Now()
					got, err := l.Check(t.Context(), names, client, c.login, c.password)
					if got != c.want || (err != nil) != c.fails {
						t.Errorf("Check() = %q, %v; want %q, error %t", got, err, c.want, c.fails)
					}
					if elapsed := time.Since(start); elapsed > timeout {
						t.Errorf("Check() took %v, want at most %v", elapsed, timeout)
					}
					time.Sleep(10 * time.Second) // let the hung check end
				}
				if response := log.String(); strings.Contains(response, "secret") ||
					strings.Contains(response, "sesame") || !strings.Contains(response, "client=192.0.2.7") {
					t.Errorf("the log contains a password or lacks the client address:\n%s", response)
				}
			})
		})
	}
}

// A failed or slow backend causes a periodic warning with its name and a hint, not one per login.
func TestOutageWarningsAreRateLimited(t *testing.T) {
	for name, c := range map[string]struct {
		slow backEnd
		want string
	}{"away": {away, "it is away"}, "hangs": {hangs, "took=2.5s"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, log := logins(t, &Source{Name: "boxes", Backend: c.slow}, &Source{Name: "staff", Backend: knows("bob", "sesame")})
				try := func(warnings int) {
					t.Helper()
					for range 15 {
						if got, err := l.Check(t.Context(), []string{"boxes", "staff"}, client, "bob", "sesame"); got != "bob" || err != nil {
							t.Errorf("Check() = %q, %v; want bob", got, err)
						}
						time.Sleep(failurePenalty + time.Second) // so that it is tried first again
					}
					if n := strings.Count(log.String(), "level=WARN"); n != warnings {
						t.Errorf("%d warnings, want %d:\n%s", n, warnings, log)
					}
				}
				try(2) // within ten minutes
				time.Sleep(warnInterval)
				try(4)
				if response := log.String(); !strings.Contains(response, c.want) ||
					!strings.Contains(response, "by=boxes") || !strings.Contains(response, "check that") {
					t.Errorf("want %q, the backend's name and a hint in the log:\n%s", c.want, response)
				}
			})
		})
	}
}

// A backend that a reload has removed causes an error, not a rejection.
func TestUnknownSourceIsTemporaryFailure(t *testing.T) {
	l, _ := logins(t)
	if login, err := l.Check(t.Context(), []string{"staff"}, client, "ann", "x"); err == nil || login != "" {
		t.Errorf("Check() = %q, %v; want an error", login, err)
	}
	if ok, err := l.MaySend(t.Context(), []string{"staff"}, "ann", mail.Address{Local: "ann", Domain: "corp.example"}); err == nil || ok {
		t.Errorf("MaySend() = %t, %v; want an error", ok, err)
	}
}

// A login stays valid until its password changes or is removed, or for an hour if the backend cannot detect
// that.
func TestLoginEndsOnPasswordChangeOrExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored, broken := map[string]string{"ann": "secret"}, false
		l, _ := logins(t, &Source{Name: "server", Backend: knows("bob", "sesame")}, &Source{Name: "table", Backend: NewPasswords(PasswordsOptions{
			Name: "table", AllowPlaintext: true, Limiter: NewHashLimiter(), Cache: NewSuccessCache(time.Now),
			Find: func(_ context.Context, login string) (string, error) {
				if broken {
					return "", errors.New("no table")
				}
				return stored[login], nil
			},
		})})
		names := []string{"server", "table"}
		enter := func(login, password string) time.Time {
			t.Helper()
			if got, err := l.Check(t.Context(), names, client, login, password); got != login || err != nil {
				t.Fatalf("Check(%s) = %q, %v; want success", login, got, err)
			}
			return time.Now()
		}
		expectValid := func(probe, login string, at time.Time, want bool) {
			t.Helper()
			if got := l.IsStillValid(t.Context(), names, login, at); got != want {
				t.Errorf("%s: Holds(%s) = %t, want %t", probe, login, got, want)
			}
		}
		ann, bob := enter("ann", "secret"), enter("bob", "sesame")
		expectValid("at once", "ann", ann, true)
		time.Sleep(loginLifetime)
		expectValid("after an hour", "ann", ann, true)
		expectValid("after an hour", "bob", bob, false)
		broken = true
		expectValid("while nobody can tell", "ann", ann, true)
		broken, stored["ann"] = false, "another"
		expectValid("with another password", "ann", ann, false)
		retried := enter("ann", "another")
		expectValid("with another password", "ann", ann, false)
		expectValid("with the new password", "ann", retried, true)
		delete(stored, "ann")
		expectValid("without a password", "ann", retried, false)
	})
}

// A sender table entry for bob@corp.example applies to bob if the backend ignores domains.
func TestSenderTableMatchesLoginWithoutDomain(t *testing.T) {
	l, _ := logins(t, &Source{
		Name: "people", Senders: func(context.Context, string, mail.Address) (string, error) { return "bob@corp.example", nil },
		Backend: NewPasswords(PasswordsOptions{
			Name: "people", AllowPlaintext: true, Limiter: NewHashLimiter(), Cache: NewSuccessCache(time.Now),
			Find: func(_ context.Context, login string) (string, error) {
				local, _, _ := strings.Cut(login, "@")
				return map[string]string{"bob": "secret", "eve": "other"}[local], nil
			},
		}),
	})
	for login, allowed := range map[string]bool{"bob@corp.example": true, "eve@corp.example": false} {
		got, err := l.Check(t.Context(), []string{"people"}, client, login, map[string]string{"bob@corp.example": "secret", "eve@corp.example": "other"}[login])
		if err != nil || got == "" {
			t.Fatalf("Check(%s) = %q, %v; want success", login, got, err)
		}
		if ok, err := l.MaySend(t.Context(), []string{"people"}, got, mail.Address{Local: "sales", Domain: "corp.example"}); ok != allowed || err != nil {
			t.Errorf("MaySend(%s) = %t, %v; want %t", login, ok, err, allowed)
		}
	}
}

func TestMaySendUsesAuthenticatingSource(t *testing.T) {
	allowed := map[string]string{"sales@corp.example": "Ann@corp.example,  bob", "ann@corp.example": "ann@corp.example", "none@corp.example": " , "}
	names := []string{"staff", "any", "else"}
	l, _ := logins(t, &Source{Name: "any", Backend: knows("eve", "x")}, &Source{
		Name: "else", Backend: knows("bob", "y"), Senders: func(context.Context, string, mail.Address) (string, error) {
			return "bob", nil
		},
	}, &Source{Name: "staff", Senders: func(_ context.Context, _ string, a mail.Address) (string, error) {
		if a.Local == "broken" {
			return "", errors.New("no table")
		}
		return allowed[a.String()], nil
	}, Backend: backEnd(func(_ context.Context, a Attempt) (Result, error) {
		if a.Password == "x" && a.Login != "eve" {
			return Result{Login: a.Login}, nil
		}
		return Result{}, nil
	})})
	for _, login := range []string{"ann@corp.example", "Bob", "eve"} {
		if got, err := l.Check(t.Context(), names, client, login, "x"); got == "" || err != nil {
			t.Fatalf("Check(%s) = %q, %v; want success", login, got, err)
		}
	}
	for _, c := range []struct {
		login, address string
		want, fails    bool
	}{
		{"ann@corp.example", "sales@corp.example", true, false},
		{"bob", "sales@corp.example", true, false},
		{"bob", "ann@corp.example", false, false}, // though another source allows it to its own bob
		{"bob", "none@corp.example", false, false},
		{"bob", "else@corp.example", false, false},
		{"bob", "", false, false},
		{"bob", "broken@corp.example", false, true},
		{"eve", "broken@corp.example", true, false}, // the rules of staff do not apply to eve
		{"eve", "", true, false},
		{"nobody", "sales@corp.example", false, true},
	} {
		a, err := mail.ParseAddress(c.address)
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := l.MaySend(t.Context(), names, c.login, a); ok != c.want || (err != nil) != c.fails {
			t.Errorf("MaySend(%s, %q) = %t, %v; want %t, error %t", c.login, c.address, ok, err, c.want, c.fails)
		}
	}
}

// passwords returns a backend that reads hashes from a map.
func passwords(stored map[string]string, recent *SuccessCache) *Passwords {
	return NewPasswords(PasswordsOptions{Name: "staff", Limiter: NewHashLimiter(), Cache: recent, Find: func(_ context.Context, login string) (string, error) {
		if login == "broken" {
			return "", errors.New("no table")
		}
		return stored[login], nil
	}})
}

// A user who can log in as bob@anything or bob+anything is the account bob.
func TestAccountOmitsIgnoredNameParts(t *testing.T) {
	local := func(login string) string { login, _, _ = strings.Cut(login, "@"); return login }
	plain := func(login string) string {
		name, domain, _ := strings.Cut(login, "@")
		name, _, _ = strings.Cut(name, "+")
		return name + "@" + domain
	}
	whole := func(login string) string { return login }
	for _, x := range []struct {
		name        string
		reads       func(string) string
		login, want string
	}{
		{"whole", whole, "bob@corp.example", "bob@corp.example"},
		{"whole", whole, "bob+x@corp.example", "bob+x@corp.example"}, {"whole", whole, "bob+x", "bob+x"},
		{"name alone", local, "bob", "bob"}, {"name alone", local, "bob@corp.example", "bob"}, {"name alone", local, "bob+x@corp.example", "bob+x"},
		{"without detail", plain, "bob+x@corp.example", "bob@corp.example"}, {"without detail", plain, "bob@corp.example", "bob@corp.example"},
	} {
		t.Run(x.name+" "+x.login, func(t *testing.T) {
			account := x.reads(x.login)
			stored := NewPasswords(PasswordsOptions{
				Name: "staff", Limiter: NewHashLimiter(), Cache: NewSuccessCache(time.Now),
				AllowPlaintext: true, Find: func(_ context.Context, login string) (string, error) {
					if x.reads(login) == account {
						return "secret", nil
					}
					return "", nil
				},
			})
			queried := 0
			check := func(_ context.Context, a Attempt) (Result, error) {
				if queried++; x.reads(a.Login) == account && a.Password == "secret" {
					return Result{Login: a.Login}, nil
				}
				return Result{}, nil
			}
			var h probeCache
			for range 3 {
				if got, err := stored.Check(t.Context(), Attempt{Login: x.login, Password: "secret"}); got.Login != x.want || err != nil {
					t.Errorf("Passwords.Check() = %+v, %v; want login %q", got, err, x.want)
				}
				if got, err := h.resolveAccount(t.Context(), Attempt{Login: x.login, Password: "secret"}, x.login, check); got.Login != x.want || err != nil {
					t.Errorf("resolveAccount() = %+v, %v; want login %q", got, err, x.want)
				}
			}
			if queried > 2 {
				t.Errorf("the backend was probed %d times, want at most 2", queried)
			}
		})
	}
}

func TestPasswords(t *testing.T) {
	const sesame = "{SHA}W8r/fyL/UzygmbNAjq2HbA67qac="
	stored := map[string]string{"ann": sesame, "locked": "!" + sesame, "odd": "{NTLM}x"}
	now := time.Now()
	p := passwords(stored, NewSuccessCache(func() time.Time { return now }))
	check := func(login, password string) string {
		t.Helper()
		response, err := p.Check(t.Context(), Attempt{Login: login, Password: password})
		if err != nil {
			t.Fatal(err)
		}
		return response.Login + response.Reason
	}
	for range 2 {
		for login, want := range map[string]string{
			"ann": "ann", "locked": "the account is locked", "odd": "the stored hash has an unknown format", "nobody": "no password is stored",
		} {
			if got := check(login, "open sesame"); got != want {
				t.Errorf("Check(%s) = %q, want %q", login, got, want)
			}
		}
	}
	if got := check("ann", "open sesam"); got != "wrong password" {
		t.Errorf("Check() with a wrong password = %q, want a rejection", got)
	}
	stored["ann"] = "{SHA}AAAAAAAAAAAAAAAAAAAAAAAAAAA="
	if got := check("ann", "open sesame"); got != "wrong password" {
		t.Errorf("Check() with the old password = %q, want a rejection", got)
	}
	if _, err := p.Check(t.Context(), Attempt{Login: "broken", Password: "x"}); err == nil {
		t.Error("Check() returned no error for a failing table")
	}
}

// A successful check is cached for a limited time under a key that others cannot compute.
func TestRecentCacheExpiresAndIsBounded(t *testing.T) {
	now := time.Now()
	r := NewSuccessCache(func() time.Time { return now })
	key := r.key("staff", "ann", "secret", "hash")
	r.add(key)
	if !r.has(key) || r.has(r.key("staff", "ann", "secre", "thash")) || r.has(r.key("staff", "anns", "ecret", "hash")) {
		t.Error("has() does not match exactly the key that was added")
	}
	if strings.Contains(string(key[:]), "secret") || NewSuccessCache(time.Now).key("staff", "ann", "secret", "hash") == key {
		t.Error("the key is predictable or contains the password")
	}
	now = now.Add(successTTL)
	if r.has(key) {
		t.Error("the entry did not expire")
	}
	for i := range maxCachedSuccesses + 10 {
		r.add(r.key(string(rune(i))))
	}
	if n := len(r.until); n > maxCachedSuccesses {
		t.Errorf("the cache has %d entries, want at most maxRecent", n)
	}
}

// Work runs no more hashes than it has slots, and rejects callers at once when its queue is full.
func TestWorkLimitsConcurrencyAndQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHashLimiter(2, 1)
		var peak, at, done, busy atomic.Int64
		for range 2*(1+maxWaitingPerCPU) + 5 {
			go func() {
				err := w.Do(t.Context(), 0, func() {
					if n := at.Add(1); n > peak.Load() {
						peak.Store(n)
					}
					time.Sleep(time.Second)
					at.Add(-1)
					done.Add(1)
				})
				if errors.Is(err, errTooManyChecks) {
					busy.Add(1)
				}
			}()
		}
		synctest.Wait()
		if busy.Load() != 5 || peak.Load() != 2 {
			t.Errorf("%d calls were rejected and %d ran at once, want 5 and 2", busy.Load(), peak.Load())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		time.Sleep(2500 * time.Millisecond)
		if err := w.Do(ctx, 0, func() { t.Error("Do() ran f after its context ended") }); !errors.Is(err, errTooManyChecks) {
			t.Errorf("Do() error = %v, want errBusy", err)
		}
		time.Sleep(time.Hour)
		if done.Load() != 2*(1+maxWaitingPerCPU) {
			t.Errorf("%d calls completed, want %d", done.Load(), 2*(1+maxWaitingPerCPU))
		}
	})
}

// A login keeps the name that the client sent. The account has further names if the backend ignores domains.
func TestNamesOfAnAccount(t *testing.T) {
	known, err := New(slog.New(slog.DiscardHandler), noop.Meter{})
	if err != nil {
		t.Fatal(err)
	}
	source := func(name string, stored func(login string) string) *Source {
		return &Source{
			Name: name, Timeout: time.Minute,
			Backend: NewPasswords(PasswordsOptions{Name: name, Limiter: NewHashLimiter(), Cache: NewSuccessCache(time.Now), AllowPlaintext: true,
				Find: func(_ context.Context, login string) (string, error) { return stored(login), nil }}),
			Senders: func(context.Context, string, mail.Address) (string, error) { return "bob@corp.example", nil },
		}
	}
	known.Set([]*Source{
		source("bare", func(login string) string {
			name, _, _ := strings.Cut(login, "@")
			return map[string]string{"bob": "secret"}[name]
		}),
		source("whole", func(login string) string {
			return map[string]string{"bob": "first", "bob@corp.example": "second"}[login]
		}),
	})
	for _, x := range []struct {
		source, written, password, login string
		names                            []string
		allowed                          bool
	}{
		{"bare", "BOB", "secret", "bob", []string{"bob", "bob@corp.example"}, true},
		{"bare", "Bob@Corp.example", "secret", "bob@corp.example", []string{"bob", "bob@corp.example"}, true},
		{"bare", "bob@other.example", "secret", "bob@other.example", []string{"bob", "bob@other.example", "bob@corp.example"}, true},
		{"whole", "bob", "first", "bob", []string{"bob"}, false},
		{"whole", "bob@corp.example", "second", "bob@corp.example", []string{"bob@corp.example"}, true},
	} {
		login, err := known.Check(t.Context(), []string{x.source}, netip.Addr{}, x.written, x.password)
		if login != x.login || err != nil {
			t.Errorf("Check(%s) at %s = %q, %v; want %q", x.written, x.source, login, err, x.login)
		}
		if names := known.AccountNames([]string{x.source}, login, []string{"corp.example"}); !slices.Equal(names, x.names) {
			t.Errorf("Names(%s) at %s = %q, want %q", x.written, x.source, names, x.names)
		}
		if allowed, err := known.MaySend(t.Context(), []string{x.source}, login,
			mail.Address{Local: "bob", Domain: "corp.example"}); allowed != x.allowed || err != nil {
			t.Errorf("MaySend(%s) at %s = %t, %v; want %t", x.written, x.source, allowed, err, x.allowed)
		}
	}
}
