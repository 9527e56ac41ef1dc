// Package oauthtest provides an OAuth token server for tests. It is strict: refresh tokens and assertion IDs
// (jti) are single-use, and no clock skew is tolerated.
package oauthtest

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Server issues tokens. Set its exported fields before the first request. Its methods are safe for concurrent
// use.
type Server struct {
	// A client authenticates with ClientID and Secret, or with an assertion that Key verifies. Refresh is the
	// current single-use refresh token.
	ClientID, Secret, Refresh string
	Key                       crypto.PublicKey
	// Lifetime is the lifetime of access tokens. Skew is how far the server's clock is ahead.
	Lifetime, Skew time.Duration

	mu       sync.Mutex // guards the rest, and Refresh
	tokens   map[string]time.Time
	used     map[string]bool
	requests []url.Values
	granted  int
	fault    http.HandlerFunc
}

// SetFault makes fault handle all requests. Passing nil restores normal operation.
func (s *Server) SetFault(fault http.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = fault
}

// Revoke invalidates all access tokens.
func (s *Server) Revoke() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.tokens)
}

// Valid reports whether token was issued and is neither expired nor revoked.
func (s *Server) Valid(token string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.tokens[token])
}

// Requests returns the forms of all requests so far, and the number of tokens issued.
func (s *Server) Requests() (forms []url.Values, granted int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests, s.granted
}

// RoundTrip implements http.RoundTripper, without a network.
func (s *Server) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	in := r.Clone(r.Context())
	out := httptest.NewRecorder()
	in.Body = io.NopCloser(bytes.NewReader(body))
	in.Host = r.URL.Host
	s.ServeHTTP(out, in)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return out.Result(), nil
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm() // a malformed request is rejected later
	s.mu.Lock()
	s.requests = append(s.requests, r.PostForm)
	fault := s.fault
	s.mu.Unlock()
	if fault == nil {
		fault = s.Grant
	}
	fault(w, r)
}

// Grant is the default handler: it validates a token request and issues a token.
func (s *Server) Grant(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tokens == nil {
		s.tokens = map[string]time.Time{}
		s.used = map[string]bool{}
	}
	w.Header().Set("Content-Type", "application/json")
	if err := s.checkLocked(r); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(map[string]string{"error": "invalid_grant", "error_description": err.Error()})
		return
	}
	// Like Microsoft's tokens, this is too long to fit into the AUTH command.
	token := "access-" + rand.Text() + strings.Repeat("x", 1400)
	s.tokens[token] = time.Now().Add(s.Lifetime)
	s.granted++
	response := map[string]any{"access_token": token, "token_type": "Bearer", "expires_in": int(s.Lifetime.Seconds())}
	if r.PostForm.Has("refresh_token") {
		s.Refresh = "refresh-" + rand.Text()
		response["refresh_token"] = s.Refresh
	}
	_ = json.NewEncoder(w).Encode(response)
}

// checkLocked validates the grant type and credentials of a request.
func (s *Server) checkLocked(r *http.Request) error {
	form := r.PostForm
	id, secret, basic := r.BasicAuth()
	if !basic {
		id = form.Get("client_id")
		secret = form.Get("client_secret")
	}
	switch grant := form.Get("grant_type"); {
	case grant == "urn:ietf:params:oauth:grant-type:jwt-bearer":
		return s.verifyLocked(r, form.Get("assertion"))
	case grant != "client_credentials" && grant != "refresh_token":
		return errors.New("unknown grant")
	case grant == "refresh_token" && form.Get("refresh_token") != s.Refresh:
		return errors.New("the refresh token has been used or revoked")
	case form.Has("client_assertion"):
		return s.verifyLocked(r, form.Get("client_assertion"))
	case id != s.ClientID || secret != s.Secret:
		return errors.New("wrong secret " + secret)
	}
	return nil
}

// verifyLocked validates a JWT assertion (RFC 7523, section 3).
func (s *Server) verifyLocked(r *http.Request, assertion string) error {
	token, err := jwt.ParseSigned(assertion, []jose.SignatureAlgorithm{jose.RS256, jose.PS256, jose.ES256})
	if err != nil {
		return err
	}
	var claims jwt.Claims
	if err := token.Claims(s.Key, &claims); err != nil {
		return err
	}
	if claims.Expiry == nil || claims.Subject == "" || s.used[claims.ID] {
		return errors.New("exp or sub is missing, or the assertion has been used")
	}
	s.used[claims.ID] = claims.ID != ""
	want := jwt.Expected{Issuer: s.ClientID, AnyAudience: []string{"https://" + r.Host + r.URL.Path}, Time: time.Now().Add(s.Skew)}
	return claims.ValidateWithLeeway(want, 0)
}
