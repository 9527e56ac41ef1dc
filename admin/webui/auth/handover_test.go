package auth

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/security/login"
)

// twoNodes returns the authenticators of two nodes that exchange keys and failed logins. Every password is wrong.
func twoNodes() (nodes [2]*Authenticator) {
	for i := range nodes {
		nodes[i] = New(Options{
			Log:          slog.New(slog.DiscardHandler),
			Keys:         NewKeys(func(_ context.Context, ours []Key) []Key { return nodes[1-i].o.Keys.Merge(ours) }),
			Check:        func(context.Context, netip.Addr, string, string) (string, error) { return "", nil },
			ShareFailure: func(_ context.Context, client string) { nodes[1-i].CountFailure(client) },
		})
	}
	return nodes
}

// withCookie returns a request to https://n1.example with the cookie that w has set.
func withCookie(w *httptest.ResponseRecorder) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "https://n1.example/", nil)
	r.AddCookie(w.Result().Cookies()[0])
	return r
}

// enter opens a login link, and returns a request of the new session or nil.
func enter(a *Authenticator, link string) *http.Request {
	w := httptest.NewRecorder()
	if !a.LoginWithLink(w, httptest.NewRequest(http.MethodGet, link, nil)) {
		return nil
	}
	return withCookie(w)
}

// resume posts a handover token, and returns a request of the resumed session or nil.
func resume(a *Authenticator, token, origin string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/resume", strings.NewReader(url.Values{"token": {token}}.Encode()))
	r.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
	w := httptest.NewRecorder()
	if !a.AcceptsHandover(r) || !a.ResumeSession(w, r) {
		return nil
	}
	return withCookie(w)
}

func TestHandoverWorksOnceAndOnlyFromItsPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const page = "https://n1.example"
		n := twoNodes()
		session := enter(n[0], n[0].LoginLink("lena", RoleOperator))
		token := n[0].HandoverToken(session)
		for _, origin := range []string{"", "null", "https://n1.example.org"} {
			if resume(n[1], token, origin) != nil {
				t.Errorf("the token was accepted from the origin %q", origin)
			}
		}
		time.Sleep(time.Second)
		late := n[0].HandoverToken(session)
		resumed := resume(n[1], token, page)
		if resumed == nil || n[1].Authenticate(resumed).Role != RoleOperator {
			t.Fatal("the session was not resumed with its role")
		}
		if resume(n[0], token, page) != nil || resume(n[1], token, page) != nil || enter(n[1], "/enter?key="+late) != nil {
			t.Error("a token was accepted twice, or as a login link")
		}
		time.Sleep(handoverLifetime)
		if resume(n[1], late, page) != nil {
			t.Error("an expired token was accepted")
		}
		time.Sleep(sessionLifetime - handoverLifetime)
		if !n[1].Authenticate(resumed).IsZero() {
			t.Error("the handover extended the session")
		}
	})
}

func TestLogoutEndsASessionOnAllHosts(t *testing.T) {
	for leaving := range 2 {
		n := twoNodes()
		first := enter(n[0], n[0].LoginLink("lena", RoleOperator))
		sessions := []*http.Request{first, resume(n[1], n[0].HandoverToken(first), "https://n1.example")}
		unused := n[1].HandoverToken(sessions[1])
		n[leaving].Logout(httptest.NewRecorder(), sessions[leaving])
		if !n[0].Authenticate(sessions[0]).IsZero() || !n[1].Authenticate(sessions[1]).IsZero() || resume(n[0], unused, "https://n1.example") != nil {
			t.Errorf("a cookie or token still works after a logout on node %d", leaving)
		}
	}
}

func TestLoginLinkWorksOnce(t *testing.T) {
	n := twoNodes()
	link := n[0].LoginLink("lena", RoleAdmin)
	if enter(n[1], link) == nil || enter(n[1], link) != nil || enter(n[0], link) != nil {
		t.Error("want only the first use of the link to log in")
	}
}

func TestFailedLoginsCountOnAllNodes(t *testing.T) {
	n := twoNodes()
	for i := range login.MaxFailedAttempts + 2 {
		want := ErrBadCredentials
		if i >= login.MaxFailedAttempts {
			want = ErrLockedOut
		}
		if err := n[i%2].Login(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/login", nil), "lena", "guess"); err != want {
			t.Fatalf("attempt %d: %v, want %v", i+1, err, want)
		}
	}
}
