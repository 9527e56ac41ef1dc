package egress

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"quorumta/delivery/egress/oauthtest"
	"quorumta/internal/testenv"
)

func oauthFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func inPEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// sent flattens the first request into a map: its URL and form, and the header and claims of its assertion.
// Times are relative to now.
func sent(t *testing.T, c *OAuthCredentials, s *oauthtest.Server, now time.Time) map[string]string {
	t.Helper()
	forms, _ := s.Requests()
	words := map[string]string{"url": c.URL}
	for key := range forms[0] {
		words[key] = forms[0].Get(key)
		if !strings.HasSuffix(key, "assertion") {
			continue
		}
		for _, part := range strings.Split(words[key], ".")[:2] {
			var fields map[string]any
			if err := json.Unmarshal(must(base64.RawURLEncoding.DecodeString(part)), &fields); err != nil {
				t.Fatal(err)
			}
			for name, value := range fields {
				if seconds, ok := value.(float64); ok {
					value = int64(seconds) - now.Unix()
				}
				words[key+"."+name] = guid.ReplaceAllString(fmt.Sprint(value), "GUID")
			}
		}
		delete(words, key)
	}
	return words
}

var guid = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// Each request has exactly the documented fields, and succeeds with a minute of clock skew either way.
func TestRequestsMatchProviderDocumentation(t *testing.T) {
	private, curve := must(rsa.GenerateKey(rand.Reader, 2048)), must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	keyText := inPEM("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(private)))
	der := testenv.NewCert(t, testenv.CertSpec{Key: private}).Leaf.Raw
	thumb := sha256.Sum256(der)
	account := oauthFile(t,
		"\ufeff"+string(must(json.Marshal(map[string]string{"type": "service_account", "client_email": "id", "private_key": keyText, "private_key_id": "k1"}))))
	secret, refresh := oauthFile(t, "s3cret \r\n"), oauthFile(t, "first\n")
	const (
		entra, google, other = "https://login.microsoftonline.com/corp/oauth2/v2.0/token", "https://oauth2.googleapis.com/token", "https://id.example/token"
		exchange, bearer     = "https://outlook.office365.com/.default", "urn:ietf:params:oauth:grant-type:jwt-bearer"
	)
	for name, c := range map[string]struct {
		OAuthClient
		want map[string]string
	}{
		"Microsoft, secret": {OAuthClient{
			Provider: providerMicrosoft, Tenant: "corp", Grant: GrantClientCredentials, ID: "id", SecretFile: secret,
		}, map[string]string{
			"url": entra, "grant_type": "client_credentials", "client_id": "id", "client_secret": "s3cret", "scope": exchange,
		}},
		"Microsoft, certificate": {OAuthClient{
			Provider: providerMicrosoft, Tenant: "corp", Grant: GrantClientCredentials, ID: "id",
			KeyFile: oauthFile(t, keyText), CertFile: oauthFile(t, inPEM("CERTIFICATE", der)),
		}, map[string]string{
			"url": entra, "grant_type": "client_credentials", "client_id": "id", "scope": exchange,
			"client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
			"client_assertion.alg":  "PS256", "client_assertion.typ": "JWT", "client_assertion.x5t#S256": base64.RawURLEncoding.EncodeToString(thumb[:]),
			"client_assertion.aud": entra, "client_assertion.iss": "id", "client_assertion.sub": "id", "client_assertion.jti": "GUID",
			"client_assertion.nbf": "-120", "client_assertion.iat": "-120", "client_assertion.exp": "300",
		}},
		"Microsoft, refresh token": {OAuthClient{
			Provider: providerMicrosoft, Tenant: "corp", Grant: GrantRefreshToken, ID: "id", SecretFile: secret, RefreshFile: refresh,
		}, map[string]string{
			"url": entra, "grant_type": "refresh_token", "refresh_token": "first", "client_id": "id", "client_secret": "s3cret",
			"scope": "https://outlook.office.com/SMTP.Send offline_access",
		}},
		"Google, service account": {OAuthClient{
			Provider: providerGoogle, Grant: GrantJWTBearer, User: "relay@corp.example", KeyFile: account,
		}, map[string]string{
			"url": google, "grant_type": bearer, "assertion.alg": "RS256", "assertion.typ": "JWT", "assertion.kid": "k1",
			"assertion.aud": google, "assertion.iss": "id", "assertion.sub": "relay@corp.example", "assertion.scope": "https://mail.google.com/",
			"assertion.iat": "-120", "assertion.exp": "300",
		}},
		"Google, refresh token": {OAuthClient{
			Provider: providerGoogle, Grant: GrantRefreshToken, ID: "id", SecretFile: secret, RefreshFile: refresh,
		}, map[string]string{
			"url": google, "grant_type": "refresh_token", "refresh_token": "first", "client_id": "id", "client_secret": "s3cret",
		}},
		"another, secret by Basic": {OAuthClient{URL: other, Scope: "smtp", Grant: GrantClientCredentials, ID: "id", SecretFile: secret}, map[string]string{
			"url": other, "grant_type": "client_credentials", "scope": "smtp",
		}},
		"another, assertion": {OAuthClient{
			URL: other, Scope: "smtp", Grant: GrantJWTBearer, ID: "id", User: "me", KeyID: "k2",
			KeyFile: oauthFile(t, inPEM("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(curve)))),
		}, map[string]string{
			"url": other, "grant_type": bearer, "client_id": "id", "scope": "smtp", "assertion.alg": "ES256", "assertion.typ": "JWT", "assertion.kid": "k2",
			"assertion.aud": other, "assertion.iss": "id", "assertion.sub": "me", "assertion.jti": "GUID",
			"assertion.nbf": "-120", "assertion.iat": "-120", "assertion.exp": "300",
		}},
	} {
		for _, skew := range []time.Duration{-time.Minute, time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				s := &oauthtest.Server{ClientID: "id", Secret: "s3cret", Refresh: "first", Key: private.Public(), Lifetime: time.Hour, Skew: skew}
				if c.KeyID != "" {
					s.Key = curve.Public()
				}
				credentials, now := must(c.Load()), time.Now()
				credentials.Transport = s
				token, err := credentials.RequestToken(t.Context(), "", now)
				if err != nil || !s.Valid(token.Access) || token.Lifetime != time.Hour || (token.Refresh == s.Refresh) != (c.Grant == GrantRefreshToken) {
					t.Fatalf("%s, clock off by %v: Request() = %+v, %v, want a valid token for one hour", name, skew, token, err)
				}
				if diff := cmp.Diff(c.want, sent(t, credentials, s, now)); diff != "" {
					t.Errorf("%s: -want +got\n%s", name, diff)
				}
			})
		}
	}
}

func TestBadResponsesYieldShortErrorsWithoutSecrets(t *testing.T) {
	reply := func(status int, body string, header ...string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if header != nil {
				w.Header().Set(header[0], header[1])
			}
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}
	client := OAuthClient{
		Provider: providerMicrosoft, Tenant: "corp", Grant: GrantRefreshToken, ID: "id",
		SecretFile: oauthFile(t, "s3cret"), RefreshFile: oauthFile(t, "r3fresh"),
	}
	for name, c := range map[string]struct {
		fault   http.HandlerFunc
		want    string
		after   time.Duration
		refresh string
	}{
		"refusal": {
			fault: reply(401, `{"error":"invalid_client","error_description":"AADSTS7000222: s3cret and r3fresh\r\nare \u001bexpired"}`),
			want:  "replied 401 invalid_client AADSTS7000222: … and … are expired",
		},
		"long":        {fault: reply(400, `{"error":"`+strings.Repeat("ü", 5000)+`"}`), want: "replied 400 üü"},
		"busy":        {fault: reply(429, "s3cret", "Retry-After", "90"), want: "replied 429", after: 90 * time.Second},
		"busy a week": {fault: reply(503, "", "Retry-After", "604800"), want: "replied 503", after: maxRetryAfter},
		"redirect":    {fault: reply(307, "", "Location", "https://else.example/"), want: "replied 307"},
		"a page":      {fault: reply(200, "<html>s3cret</html>"), want: "contains no token"},
		"empty":       {fault: reply(200, "{}"), want: "contains no token"},
		"endless":     {fault: reply(200, `{"access_token":"`+strings.Repeat("x", 2<<20)+`"}`), want: "contains no token"},
		"line break":  {fault: reply(200, `{"access_token":"a\r\nb","refresh_token":"next"}`), want: "invalid characters", refresh: "next"},
		"not bearer":  {fault: reply(200, `{"access_token":"a","token_type":"DPoP"}`), want: "no bearer token"},
		"expired":     {fault: reply(200, `{"access_token":"a","expires_in":-5}`), want: "expired token"},
		"silent":      {fault: func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, want: "did not reply within 30s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &oauthtest.Server{}
			s.SetFault(c.fault)
			credentials := must(client.Load())
			credentials.Transport = s
			token, err := credentials.RequestToken(t.Context(), "", time.Now())
			forms, _ := s.Requests()
			var e *OAuthError
			if !errors.As(err, &e) || !strings.Contains(e.text, c.want) || strings.Contains(e.text, "s3cret") || len(e.text) > maxErrorBytes ||
				e.RetryAfter != c.after || token.Access != "" || token.Refresh != c.refresh || len(forms) != 1 {
				t.Errorf("%s: Request() = %+v, %#v after %d requests, want one request and an error containing %q", name, token, err, len(forms), c.want)
			}
		})
	}
}

func TestNoRequestIsSentToUntrustedServer(t *testing.T) {
	s := &oauthtest.Server{ClientID: "id", Secret: "s3cret", Lifetime: time.Hour}
	web := httptest.NewUnstartedServer(s)
	web.Config.ErrorLog = log.New(io.Discard, "", 0)
	web.StartTLS()
	defer web.Close()
	c := OAuthClient{URL: web.URL, Grant: GrantClientCredentials, ID: "id", SecretFile: oauthFile(t, "s3cret")}
	_, err := must(c.Load()).RequestToken(t.Context(), "", time.Now())
	if forms, _ := s.Requests(); err == nil || !strings.Contains(err.Error(), "certificate") || len(forms) > 0 {
		t.Errorf("Request() = %v after %d requests, want a certificate error and none", err, len(forms))
	}
	c.CAFile = oauthFile(t, inPEM("CERTIFICATE", web.Certificate().Raw))
	if _, err := must(c.Load()).RequestToken(t.Context(), "", time.Now()); err != nil {
		t.Error(err)
	}
}

func TestInvalidKeyErrorsOmitFileContent(t *testing.T) {
	curve := inPEM("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))))
	for content, want := range map[string]string{
		`{"installed": {"client_secret": "s3cret"}}`: "not a service account key",
		`{"private_key": "s3cret`:                    "not a service account key",
		"s3cret":                                     "no usable private key",
		curve:                                        "not an RSA key",
	} {
		_, err := OAuthClient{Provider: providerGoogle, Grant: GrantJWTBearer, KeyFile: oauthFile(t, content)}.Load()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("Load() with key %s = %v, want an error containing %q and no secret", content, err, want)
		}
	}
}
