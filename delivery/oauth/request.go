package oauth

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

// Timeout limits a token request.
const Timeout = 30 * time.Second

const (
	// defaultLifetime applies if the server specifies no expiry, and maxLifetime caps the one that it
	// specifies.
	defaultLifetime = 30 * time.Minute
	maxLifetime     = 24 * time.Hour
	// maxTokenBytes limits the size of a token, and maxErrorBytes the text of an Error.
	maxTokenBytes = 16 << 10
	maxErrorBytes = 300
	// maxRetryAfter caps the server's Retry-After header.
	maxRetryAfter = 10 * time.Minute
)

// Token is the result of a token request.
type Token struct {
	Access string
	// Life is the access token's lifetime, counted from the request.
	Life time.Duration
	// Refresh is the refresh token for the next request, or "" while the one in the file is still current.
	Refresh string
}

// Error describes a failed token request.
type Error struct {
	text string
	// RetryAfter is the delay that the server requested, or 0.
	RetryAfter time.Duration
}

// Error implements error.
func (e *Error) Error() string { return e.text }

// Request obtains a new access token. refresh is the newest refresh token, or "" to use the one in the file.
// Any error is an *Error. Token.Refresh is valid even then, because a server may rotate the refresh token in
// an otherwise unusable response.
func (c *Credentials) Request(ctx context.Context, refresh string, now time.Time) (Token, error) {
	out := Token{Refresh: refresh}
	refresh = cmp.Or(refresh, c.refresh)
	config, err := c.requestConfig(refresh, now)
	if err != nil {
		return out, &Error{text: err.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	// Following a redirect would disclose the secret to its target.
	client := &http.Client{Transport: c.Transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	start := time.Now()
	got, err := config.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
	if err != nil {
		form := config.EndpointParams
		return out, newRequestError(err, c.secret, refresh, form.Get("assertion"), form.Get("client_assertion"))
	}
	if c.Grant == RefreshToken && got.RefreshToken != refresh && wellFormed(got.RefreshToken) {
		out.Refresh = got.RefreshToken
	}
	lifetime := defaultLifetime
	if !got.Expiry.IsZero() {
		lifetime = min(time.Until(got.Expiry).Round(time.Second), maxLifetime)
	}
	switch {
	case !wellFormed(got.AccessToken):
		return out, &Error{text: "the token server returned a token that is too long or contains invalid characters"}
	case !strings.EqualFold(got.Type(), "Bearer"):
		return out, &Error{text: "the token server returned no bearer token"}
	case lifetime <= time.Since(start):
		return out, &Error{text: "the token server returned an expired token"}
	}
	out.Access = got.AccessToken
	out.Life = lifetime
	return out, nil
}

// requestConfig builds the token request. A clientcredentials.Config works for every grant, because it allows
// overriding grant_type.
func (c *Credentials) requestConfig(refresh string, now time.Time) (*clientcredentials.Config, error) {
	form := url.Values{}
	config := &clientcredentials.Config{
		TokenURL: c.URL, ClientID: c.ID, ClientSecret: c.secret, Scopes: strings.Fields(c.Scope),
		EndpointParams: form, AuthStyle: oauth2.AuthStyleInParams,
	}
	if c.Provider == "" && c.secret != "" {
		config.AuthStyle = oauth2.AuthStyleAutoDetect // Basic first (RFC 6749, section 2.3.1)
	}
	if c.Grant == RefreshToken {
		form.Set("grant_type", "refresh_token")
		form.Set("refresh_token", refresh)
	}
	if c.key == nil {
		return config, nil
	}
	assertion, err := c.assertion(now)
	if c.Grant != JWTBearer { // RFC 7523, section 2.2
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		form.Set("client_assertion", assertion)
		return config, err
	}
	form.Set("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer") // section 2.1
	form.Set("assertion", assertion)
	if c.Provider == Google { // both are in the assertion
		config.ClientID = ""
		config.Scopes = nil
	}
	return config, err
}

// wellFormed reports whether token is non-empty printable ASCII of acceptable length (RFC 6749, appendix
// A.12).
func wellFormed(token string) bool {
	return token != "" && len(token) <= maxTokenBytes && !strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' })
}

// newRequestError summarizes a failed request in one short line. From a response it quotes only the status,
// error code and description, with secrets redacted.
func newRequestError(err error, secrets ...string) *Error {
	var retrieveErr *oauth2.RetrieveError
	var network *url.Error
	e := &Error{}
	switch {
	case errors.As(err, &retrieveErr):
		e.text = fmt.Sprintf("the token server replied %d %s %s", retrieveErr.Response.StatusCode, retrieveErr.ErrorCode, retrieveErr.ErrorDescription)
		if seconds, err := strconv.ParseUint(retrieveErr.Response.Header.Get("Retry-After"), 10, 31); err == nil {
			e.RetryAfter = min(time.Duration(seconds)*time.Second, maxRetryAfter)
		}
	case errors.Is(err, context.DeadlineExceeded):
		e.text = "the token server did not reply within " + Timeout.String()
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
