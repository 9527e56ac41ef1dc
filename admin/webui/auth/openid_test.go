package auth

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// provider is a small OpenID provider that knows one person.
type provider struct {
	*httptest.Server
	t      *testing.T
	key    *rsa.PrivateKey
	claims map[string]any
	// info is the UserInfo response. If it is nil, the endpoint fails.
	info map[string]any
	// scopes are those that the discovery document lists.
	scopes []string
	// asked is the query of the last authorization request.
	asked url.Values
}

func newProvider(t *testing.T) *provider {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	p := &provider{t: t, key: key}
	mux := http.NewServeMux()
	result := func(path string, f func(r *http.Request) any) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if err := json.NewEncoder(w).Encode(f(r)); err != nil {
				t.Error(err)
			}
		})
	}
	result("/.well-known/openid-configuration", func(*http.Request) any {
		return map[string]any{
			"issuer": p.URL, "authorization_endpoint": p.URL + "/auth", "token_endpoint": p.URL + "/token",
			"jwks_uri": p.URL + "/keys", "userinfo_endpoint": p.URL + "/info",
			"id_token_signing_alg_values_supported": []string{"RS256"}, "scopes_supported": p.scopes,
		}
	})
	result("/keys", func(*http.Request) any {
		return jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: &key.PublicKey, KeyID: "k", Algorithm: "RS256", Use: "sig"}}}
	})
	mux.HandleFunc("/info", func(w http.ResponseWriter, _ *http.Request) {
		if p.info == nil {
			http.Error(w, "out of order", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(p.info)
	})
	result("/token", func(r *http.Request) any {
		if r.FormValue("code") != "good" || r.FormValue("code_verifier") == "" {
			t.Errorf("token request = %v, want the code and a PKCE verifier", r.Form)
		}
		return map[string]any{"access_token": "x", "token_type": "Bearer", "expires_in": 60, "id_token": p.token()}
	})
	p.Server = httptest.NewServer(mux)
	t.Cleanup(p.Close)
	return p
}

func (p *provider) token() string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: p.key, KeyID: "k"}}, nil)
	if err != nil {
		p.t.Fatal(err)
	}
	claims := map[string]any{
		"iss": p.URL, "aud": "view", "sub": "1", "exp": time.Now().Add(time.Minute).Unix(), "iat": time.Now().Unix(), "nonce": p.asked.Get("nonce"),
	}
	maps.Copy(claims, p.claims)
	text, err := json.Marshal(claims)
	if err != nil {
		p.t.Fatal(err)
	}
	signed, err := signer.Sign(text)
	if err != nil {
		p.t.Fatal(err)
	}
	out, err := signed.CompactSerialize()
	if err != nil {
		p.t.Fatal(err)
	}
	return out
}

// claim is a set of claims in an ID token or UserInfo response.
type claim = map[string]any

func TestOpenID(t *testing.T) {
	p := newProvider(t)
	for _, x := range []struct {
		name, groups string // the claims that the configuration names
		value, info  claim
		role         string
		err          string
	}{
		{value: claim{"email": "lena@corp.example", "email_verified": true}, role: RoleOperator},
		{value: claim{"email": "Lena@CORP.example", "email_verified": "true"}, role: RoleOperator},
		{value: claim{"email": "tom@corp.example", "groups": []string{"staff", "football"}}, role: RoleViewer},
		{value: claim{"email": "tom@corp.example", "groups": "staff"}, role: RoleViewer},
		{value: claim{"email": "tom@corp.example", "groups": "football, staff"}, role: RoleViewer},
		{value: claim{"email": "eve@corp.example", "email_verified": true, "groups": []string{}}, role: "", err: "has no role"},
		{value: claim{"email": "lena@corp.example", "email_verified": false}, err: "has not verified"},
		{value: claim{"email": "lena@corp.example", "email_verified": "False"}, err: "has not verified"},
		{value: claim{"email": "lena@corp.example", "nonce": "of another login"}, err: "different login attempt"},
		{value: claim{"email": "lena@corp.example", "aud": "another"}, err: "verify the ID token"},

		// Claims missing from the token are fetched from UserInfo.
		{info: claim{"sub": "1", "email": "lena@corp.example", "email_verified": true}, role: RoleOperator},
		{info: claim{"sub": "1", "email": "lena@corp.example", "email_verified": false}, err: "has not verified"},
		{info: claim{"sub": "2", "email": "lena@corp.example", "email_verified": true}, err: "different user"},
		{value: claim{"email": "lena@corp.example"}, info: claim{"sub": "1", "email": "lena@corp.example", "email_verified": false}, err: "has not verified"},
		{value: claim{"email": "tom@corp.example"}, info: claim{"sub": "1", "groups": []string{"staff"}}, role: RoleViewer},
		{err: "fetch missing user or group claims"},
		{value: claim{"email": "tom@corp.example"}, err: "fetch missing user or group claims"},

		// An address that the provider does not call verified gets no role of its own.
		{value: claim{"email": "lena@corp.example", "email_verified": false, "groups": []string{"staff"}}, role: RoleViewer},
		{name: "upn", value: claim{"upn": "max", "email": "max", "email_verified": false, "groups": []string{"staff"}}, role: RoleViewer},
		{value: claim{"email": "lena@corp.example"}, info: claim{"sub": "1"}, err: "does not say that it has verified"},
		{value: claim{"email": "max"}, info: claim{"sub": "1"}, err: "does not say that it has verified"},
		{value: claim{"email": "lena@corp.example", "groups": []string{"staff"}}, role: RoleViewer},
		{value: claim{"email_verified": true}, info: claim{"sub": "1", "email": "lena@corp.example"}, err: "does not say that it has verified"},
		{
			value: claim{"email": "lena@corp.example"}, info: claim{"sub": "1", "email": "eve@corp.example", "email_verified": true},
			err: "does not say that it has verified",
		},
		{name: "upn", value: claim{"upn": "lena@corp.example", "email": "lena@corp.example"}, info: claim{"sub": "1"}, err: "has no role"},

		// Entra ID and Keycloak.
		{value: claim{"email": "lena@corp.example", "xms_edov": true}, role: RoleOperator},
		{value: claim{"email": "lena@corp.example", "xms_edov": false}, err: "has not verified"},
		{
			value: claim{"email": "tom@corp.example", "_claim_names": claim{"groups": "src1"}, "_claim_sources": claim{"src1": claim{"endpoint": p.URL}}},
			info:  claim{"sub": "1"}, err: "too many",
		},
		{value: claim{"email": "tom@corp.example", "hasgroups": true}, info: claim{"sub": "1"}, err: "too many"},
		{value: claim{"email": "tom@corp.example", "groups": []string{"/staff", "/guests/mail-admins"}}, role: RoleViewer},

		{value: claim{"email": "gone@corp.example", "email_verified": true, "groups": []string{"staff"}}, err: "revoked"},

		// Nested claims, and claims with dots in their names.
		{groups: "realm_access.roles", value: claim{"email": "tom@corp.example", "realm_access": claim{"roles": []string{"staff"}}}, role: RoleViewer},
		{groups: "https://corp.example/groups", value: claim{"email": "tom@corp.example", "https://corp.example/groups": []string{"staff"}}, role: RoleViewer},
		{groups: "project.roles", value: claim{"email": "tom@corp.example", "project.roles": claim{"staff": claim{}}}, role: RoleViewer},

		// A user named like a group does not get its role, nor a group named like a user.
		{name: "preferred_username", value: claim{"preferred_username": "staff", "groups": []string{}}, err: "add it to web.roles as user:staff"},
		{name: "preferred_username", value: claim{"preferred_username": "Staff", "groups": []string{}}, err: "has no role"},
		{name: "preferred_username", value: claim{"preferred_username": "mail-admins", "groups": []string{}}, err: "has no role"},
		{name: "preferred_username", value: claim{"preferred_username": "lena@corp.example", "groups": []string{}}, err: "has no role"},
		{name: "preferred_username", value: claim{"preferred_username": "max", "groups": []string{}}, role: RoleAdmin},
		{value: claim{"email": "tom@corp.example", "email_verified": true, "groups": []string{"max"}}, err: "has no role"},
		{value: claim{"email": "tom@corp.example", "groups": []string{"mail-admins"}}, role: RoleAdmin},
		{name: "sub", value: claim{"groups": []string{}}, role: RoleViewer},
	} {
		d := New(Options{
			Roles: Roles{Viewer: []string{"staff", "1"}, Operator: []string{"lena@corp.example"}, Admin: []string{"user:max", "group:mail-admins"}},
			Keys:  NewKeys(noPeers), Log: slog.New(slog.DiscardHandler),
			Revoked: func(name string) (time.Time, bool) { return time.Time{}, name == "gone@corp.example" },
			OpenID:  &OpenID{Issuer: p.URL, ClientID: "view", URL: "https://mail.example:8443/", NameClaim: x.name, GroupClaim: x.groups, Client: p.Client()},
		})
		v, w := &visitor{}, httptest.NewRecorder()
		if err := d.BeginOpenID(w, v.request(), "/cluster"); err != nil {
			t.Fatal(err)
		}
		v.keep(w)
		at, err := url.Parse(w.Header().Get("Location"))
		if err != nil || !strings.HasPrefix(at.String(), p.URL+"/auth?") || at.Query().Get("redirect_uri") != "https://mail.example:8443/login/openid/back" {
			t.Fatalf("Send redirected to %v, %v, want the provider with our redirect URI", at, err)
		}
		p.asked, p.claims, p.info = at.Query(), x.value, x.info
		r := v.request()
		r.URL.RawQuery = url.Values{"code": {"good"}, "state": {p.asked.Get("state")}}.Encode()
		w = httptest.NewRecorder()
		to, err := d.FinishOpenID(w, r)
		v.keep(w)
		if user := d.Authenticate(v.request()); user.Role != x.role || x.err == "" && (err != nil || to != "/cluster") ||
			x.err != "" && (err == nil || !strings.Contains(err.Error(), x.err)) {
			t.Errorf("claims %v, UserInfo %v: got %+v, redirect %q, error %v; want role %q, error %q", x.value, x.info, user, to, err, x.role, x.err)
		}
	}
}

// A callback that belongs to no login from this browser is rejected.
func TestUnsolicitedOpenIDCallbackIsRejected(t *testing.T) {
	p := newProvider(t)
	d := New(Options{
		Keys: NewKeys(noPeers), Log: slog.New(slog.DiscardHandler),
		OpenID: &OpenID{Issuer: p.URL, ClientID: "view", URL: "https://mail.example", Client: p.Client()},
	})
	r := httptest.NewRequest(http.MethodGet, "/login/openid/back?code=good&state=x", nil)
	if _, err := d.FinishOpenID(httptest.NewRecorder(), r); err == nil {
		t.Error("Back succeeded without a state cookie, want an error")
	}
}

// The scope for groups is requested only from a provider that lists it, and left out if the provider then rejects it.
func TestGroupScope(t *testing.T) {
	p := newProvider(t)
	for _, listed := range [][]string{nil, {"openid", "groups"}} {
		p.scopes = listed
		d := New(Options{
			Keys: NewKeys(noPeers), Log: slog.New(slog.DiscardHandler),
			OpenID: &OpenID{Issuer: p.URL, ClientID: "view", URL: "https://mail.example", Client: p.Client()},
		})
		var requested []string
		for path, err := "/login/openid", error(nil); err == nil && len(requested) < 3; {
			v, w := &visitor{}, httptest.NewRecorder()
			if err := d.BeginOpenID(w, httptest.NewRequest(http.MethodGet, path, nil), "/cluster"); err != nil {
				t.Fatal(err)
			}
			v.keep(w)
			at, _ := url.Parse(w.Header().Get("Location"))
			requested = append(requested, at.Query().Get("scope"))
			r := v.request()
			r.URL.RawQuery = url.Values{"error": {"invalid_scope"}, "state": {at.Query().Get("state")}}.Encode()
			path, err = d.FinishOpenID(httptest.NewRecorder(), r)
		}
		want := "openid email profile"
		if listed != nil {
			want += " groups, " + want
		}
		if got := strings.Join(requested, ", "); got != want {
			t.Errorf("with the scopes %q, the requests were for %q, want %q", listed, got, want)
		}
	}
}

func TestWildcardExcludesAddressThatIsCalledUnverified(t *testing.T) {
	everyone := Roles{Admin: []string{"*"}, Viewer: []string{"staff"}}
	if got := everyone.highestRole(ticket{Name: "eve@corp.example", Groups: []string{"staff"}, Unverified: true, GroupsOnly: true}); got != RoleViewer {
		t.Errorf("role = %q, want only that of the group", got)
	}
}
