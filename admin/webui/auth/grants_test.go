package auth

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// A role or password that is removed and given back revives no session, even if the session was idle in between.
func TestRestoredGrantRevivesNoSession(t *testing.T) {
	const both = "lena:" + secret + "\ntom:" + secret + "\n"
	roles := Roles{Operator: []string{"lena", "tom"}}
	for name, c := range map[string]struct {
		roles     Roles
		passwords string
		ends      bool
	}{
		"role":                  {Roles{Operator: []string{"tom"}}, both, true},
		"user":                  {roles, "tom:" + secret + "\n", true},
		"password":              {roles, "lena:" + other + "\ntom:" + secret + "\n", true},
		"lower role":            {Roles{Viewer: []string{"user:lena"}}, both, false},
		"another user's access": {Roles{Operator: []string{"lena"}}, "lena:" + secret + "\n", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			open := func(text string) *PasswordFile {
				path := filepath.Join(t.TempDir(), "people")
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
				file, err := OpenPasswordFile(path)
				if err != nil {
					t.Fatal(err)
				}
				return file
			}
			start := func(keys *Keys) *Authenticator {
				return New(Options{Roles: roles, Passwords: open(both), Keys: keys, Log: slog.New(slog.DiscardHandler)})
			}
			keys := NewKeys(noPeers)
			first := start(keys)
			logIn := func() *visitor {
				v := &visitor{}
				w := httptest.NewRecorder()
				if err := first.Login(w, v.request(), "lena", "secret"); err != nil {
					t.Fatal(err)
				}
				v.keep(w)
				return v
			}
			old := logIn()
			time.Sleep(time.Minute)
			first.SetUsers(c.roles, open(c.passwords))
			time.Sleep(time.Minute)
			first.SetUsers(roles, open(both))
			fresh := logIn()
			returned := start(NewKeys(func(_ context.Context, local []Key) []Key { return keys.Merge(local) }))
			for _, node := range []*Authenticator{first, returned} {
				if ended := node.Authenticate(old.request()).IsZero(); ended != c.ends {
					t.Errorf("%s: the old session has ended: %t, want %t", name, ended, c.ends)
				}
				if node.Authenticate(fresh.request()).IsZero() {
					t.Errorf("%s: a new session has no access", name)
				}
			}
		})
	}
}
