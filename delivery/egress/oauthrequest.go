package egress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// OAuthTimeout limits a token request.
const OAuthTimeout = 30 * time.Second

const (
	// defaultTokenLifetime applies if the server specifies no expiry, and maxTokenLifetime caps the one that it
	// specifies.
	defaultTokenLifetime = 30 * time.Minute
	maxTokenLifetime     = 24 * time.Hour
	// maxTokenBytes limits the size of a token, and maxErrorBytes the text of an Error.
	maxTokenBytes = 16 << 10
	maxErrorBytes = 300
	// maxRetryAfter caps the server's Retry-After header.
	maxRetryAfter = 10 * time.Minute
)

// OAuthToken is the result of a token request.
type OAuthToken struct {
	Access string
	// Lifetime is the access token's lifetime, counted from the request.
	Lifetime time.Duration
	// Refresh is the refresh token for the next request, or "" while the one in the file is still current.
	Refresh string
}

// OAuthError describes a failed token request.
type OAuthError struct {
	text string
	// RetryAfter is the delay that the server requested, or 0.
	RetryAfter time.Duration
}

// Error implements error.
func (e *OAuthError) Error() string { return e.text }

// RequestToken obtains a new access token. refresh is the newest refresh token, or "" to use the one in the file.
// Any error is an *Error. OAuthToken.Refresh is valid even then, because a server may rotate the refresh token in
// an otherwise unusable response.
func (c *OAuthCredentials) RequestToken(ctx context.Context, refresh string, now time.Time) (OAuthToken, error) {
	out := OAuthToken{Refresh: refresh}
	refresh = cmp.Or(refresh, c.refresh)
	config, err := c.requestConfig(refresh, now)
	if err != nil {
		return out, &OAuthError{text: err.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, OAuthTimeout)
	defer cancel()
	// Following a redirect would disclose the secret to its target.
	client := &http.Client{Transport: c.Transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	start := time.Now()
	got, err := config.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
	if err != nil {
		form := config.EndpointParams
		return out, newRequestError(err, c.secret, refresh, form.Get("assertion"), form.Get("client_assertion"))
	}
	if c.Grant == GrantRefreshToken && got.RefreshToken != refresh && isValidToken(got.RefreshToken) {
		out.Refresh = got.RefreshToken
	}
	lifetime := defaultTokenLifetime
	if !got.Expiry.IsZero() {
		lifetime = min(time.Until(got.Expiry).Round(time.Second), maxTokenLifetime)
	}
	switch {
	case !isValidToken(got.AccessToken):
		return out, &OAuthError{text: "the token server returned a token that is too long or contains invalid characters"}
	case !strings.EqualFold(got.Type(), "Bearer"):
		return out, &OAuthError{text: "the token server returned no bearer token"}
	case lifetime <= time.Since(start):
		return out, &OAuthError{text: "the token server returned an expired token"}
	}
	out.Access = got.AccessToken
	out.Lifetime = lifetime
	return out, nil
}

// requestConfig builds the token request. A clientcredentials.Config works for every grant, because it allows
// overriding grant_type.
func (c *OAuthCredentials) requestConfig(refresh string, now time.Time) (*clientcredentials.Config, error) {
	form := url.Values{}
	config := &clientcredentials.Config{
		TokenURL: c.URL, ClientID: c.ID, ClientSecret: c.secret, Scopes: strings.Fields(c.Scope),
		EndpointParams: form, AuthStyle: oauth2.AuthStyleInParams,
	}
	if c.Provider == "" && c.secret != "" {
		config.AuthStyle = oauth2.AuthStyleAutoDetect // Basic first (RFC 6749, section 2.3.1)
	}
	if c.Grant == GrantRefreshToken {
		form.Set("grant_type", "refresh_token")
		form.Set("refresh_token", refresh)
	}
	if c.key == nil {
		return config, nil
	}
	assertion, err := c.assertion(now)
	if c.Grant != GrantJWTBearer { // RFC 7523, section 2.2
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		form.Set("client_assertion", assertion)
		return config, err
	}
	form.Set("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer") // section 2.1
	form.Set("assertion", assertion)
	if c.Provider == providerGoogle { // both are in the assertion
		config.ClientID = ""
		config.Scopes = nil
	}
	return config, err
}

// isValidToken reports whether token is non-empty printable ASCII of acceptable length (RFC 6749, appendix
// A.12).
func isValidToken(token string) bool {
	return token != "" && len(token) <= maxTokenBytes && !strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' })
}

// newRequestError summarizes a failed request in one short line. From a response it quotes only the status,
// error code and description, with secrets redacted.
func newRequestError(err error, secrets ...string) *OAuthError {
	var retrieveErr *oauth2.RetrieveError
	var network *url.Error
	e := &OAuthError{}
	switch {
	case errors.As(err, &retrieveErr):
		e.text = fmt.Sprintf("the token server replied %d %s %s", retrieveErr.Response.StatusCode, retrieveErr.ErrorCode, retrieveErr.ErrorDescription)
		if seconds, err := strconv.ParseUint(retrieveErr.Response.Header.Get("Retry-After"), 10, 31); err == nil {
			e.RetryAfter = min(time.Duration(seconds)*time.Second, maxRetryAfter)
		}
	case errors.Is(err, context.DeadlineExceeded):
		e.text = "the token server did not reply within " + OAuthTimeout.String()
	case errors.As(err, &network):
		e.text = "the token server cannot be reached: " + network.Err.Error()
	default:
		e.text = "the token server's response contains no token; check that the URL is its token endpoint"
	}
	for _, secret := range secrets {
		if secret != "" {
			e.text = strings.NewReplacer(secret, "…", url.QueryEscape(secret), "…").Replace(e.text)
		}
	}
	e.text = strings.ToValidUTF8(e.text[:min(len(e.text), maxErrorBytes)], "")
	e.text = strings.Join(strings.FieldsFunc(e.text, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }), " ")
	return e
}
