package auth

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
)

// Revoking a name ends its sessions and links permanently, and its logins until it is allowed. All of it is recorded.
func TestRevokedName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var revoked time.Time
		var blocked bool
		var recorded []string
		a := New(Options{
			Keys: NewKeys(noPeers), Roles: Roles{Viewer: []string{"*"}}, Log: slog.New(slog.DiscardHandler),
			Check: func(_ context.Context, _ netip.Addr, name, password string) (string, error) {
				return map[string]string{"right": name}[password], nil
			},
			Revoked: func(string) (time.Time, bool) { return revoked, blocked },
			Record:  func(l api.WebLogin) { recorded = append(recorded, l.User+"|"+l.Method+"|"+l.Error) },
		})
		logIn := func(password string) (*visitor, error) {
			time.Sleep(time.Second)
			v, w := &visitor{}, httptest.NewRecorder()
			err := a.Login(w, v.request(), "lena", password)
			v.keep(w)
			return v, err
		}
		before, _ := logIn("right")
		link, err := url.Parse(a.LoginLink("lena", RoleAdmin))
		if _, wrong := logIn("wrong"); err != nil || wrong == nil || a.Authenticate(before.request()).IsZero() {
			t.Fatalf("before the revocation: %v, %v, want a session only for the right password", err, wrong)
		}
		revoked, blocked = time.Now(), true
		if _, err := logIn("right"); !errors.Is(err, ErrRevoked) || !a.Authenticate(before.request()).IsZero() {
			t.Errorf("after the revocation, Login() = %v, want ErrRevoked and no session", err)
		}
		blocked = false
		after, err := logIn("right")
		r := (&visitor{}).request()
		r.URL = link
		if err != nil || a.Authenticate(after.request()).IsZero() || !a.Authenticate(before.request()).IsZero() || a.LoginWithLink(httptest.NewRecorder(), r) {
			t.Errorf("once the name is allowed, Login() = %v; want a new session, but not the old one or the old link", err)
		}
		want := []string{
			"lena|password|", "lena|password|" + ErrBadCredentials.Error(),
			"lena|password|" + ErrRevoked.Error(), "lena|password|", "lena|link|" + ErrRevoked.Error(),
		}
		if !slices.Equal(recorded, want) {
			t.Errorf("recorded logins = %q, want %q", recorded, want)
		}
	})
}
