package certs

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"quorumta/config/value"
	"quorumta/node/pki"
)

// busyCA returns a client for a fake CA that responds at one path with the given status, Retry-After and body.
func busyCA(t *testing.T, at string, status int, retry, body string) *acme.Client {
	mux := http.NewServeMux()
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	send := func(path string, status int, resp any) {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Replay-Nonce", "x")
			w.Header().Set("Location", s.URL+path)
			if path == at {
				w.Header().Set("Retry-After", retry)
			}
			w.WriteHeader(status)
			_ = json.NewEncoder(w).Encode(resp)
		})
	}
	responses := map[string]any{
		"/directory": map[string]string{"newNonce": s.URL + "/nonce", "newAccount": s.URL + "/account", "newOrder": s.URL + "/order"},
		"/nonce":     nil, "/account": map[string]string{"status": "valid"},
		"/order": map[string]any{"status": "pending", "authorizations": []string{s.URL + "/authorization"}, "finalize": s.URL + "/finalize"},
		"/authorization": map[string]any{"status": "pending", "identifier": map[string]string{"type": "dns", "value": "mx.corp.example"},
			"challenges": []map[string]string{{"type": http01, "url": s.URL + "/challenge", "token": "t"}}},
		"/challenge": map[string]string{"type": http01, "url": s.URL + "/challenge", "token": "t", "status": "pending"},
	}
	for path, resp := range responses {
		code := map[string]int{"/account": http.StatusCreated, "/order": http.StatusCreated}[path]
		if code == 0 {
			code = http.StatusOK
		}
		if path == at && status != 0 {
			code, resp = status, json.RawMessage(body)
		}
		send(path, code, resp)
	}
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	client, err := newClient(&value.ACME{Directory: s.URL + "/directory"}, key)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// A Retry-After of one hour at any step fails the order immediately and schedules the next one for then.
func TestOrderHonorsRetryAfter(t *testing.T) {
	const limited = `{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many certificates"}`
	for _, x := range []struct {
		at     string
		status int
		body   string
		want   string
	}{
		{"/directory", http.StatusServiceUnavailable, `{}`, "503"},
		{"/account", http.StatusServiceUnavailable, `{"detail": "maintenance"}`, "maintenance"},
		{"/order", http.StatusTooManyRequests, limited, "too many certificates"}, {"/order", http.StatusForbidden, limited, "too many certificates"},
		{"/authorization", 0, "", "retry after 1h0m0s"}, {"/challenge", 0, "", "retry after 1h0m0s"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		client := busyCA(t, x.at, x.status, "3600", x.body)
		err := registerAccount(ctx, client, &value.ACME{})
		if err == nil {
			o := order{client: client, challengeType: http01, publish: func(context.Context, []challenge) error { return nil }}
			_, err = o.obtainCertificate(ctx, []string{"mx.corp.example"})
		}
		if err == nil || ctx.Err() != nil || !strings.Contains(withRetryTime(err, time.Now()).Error(), x.want) {
			t.Errorf("at %s with status %d: error %v, context %v; want a prompt error with the expected text", x.at, x.status, err, ctx.Err())
		}
		if after := requestedDelay(err, time.Now()); after.Round(time.Minute) != time.Hour {
			t.Errorf("at %s with status %d: requestedDelay() = %s, want 1h (error %v)", x.at, x.status, after, err)
		}
		cancel()
	}
}

// TestRejectedNoncesAreRetried covers a CA that rejects several nonces in a row.
func TestRejectedNoncesAreRetried(t *testing.T) {
	refused := &http.Response{StatusCode: http.StatusBadRequest}
	if got := retryBackoff(maxFailures+1, nil, refused); got <= 0 || got > time.Second {
		t.Errorf("backoff() after %d rejected nonces = %s, want a short delay", maxFailures+1, got)
	}
	if got := retryBackoff(maxNonceRetries+1, nil, refused); got != 0 {
		t.Errorf("backoff() beyond maxNonceRetries = %s, want 0", got)
	}
}

func TestRetryDelaysRespectExpiryAndRetryAfter(t *testing.T) {
	for _, x := range []struct {
		tries       int
		left, later time.Duration
		want        time.Duration
	}{
		{0, 30 * day, 0, minBackoff}, {3, 30 * day, 0, 8 * minBackoff}, {20, 30 * day, 0, maxBackoff}, {20, -day, 0, maxBackoff},
		{20, 8 * time.Hour, 0, time.Hour}, {20, time.Minute, 0, minBackoff}, // retry before the certificate expires
		{0, 30 * day, time.Hour, time.Hour}, {20, time.Hour, 2 * day, 2 * day}, {20, 30 * day, time.Hour, maxBackoff},
	} {
		if got := retryDelay(x.tries, x.left, x.later); got != x.want {
			t.Errorf("retryPause(%d, %s, %s) = %s, want %s", x.tries, x.left, x.later, got, x.want)
		}
	}
	now := time.Now()
	for text, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-5": 0, "120": 2 * time.Minute, "999999999": maxRetryAfter, now.Add(time.Hour).UTC().Format(http.TimeFormat): time.Hour,
	} {
		if got := retryAfter(http.Header{"Retry-After": {text}}, now); got.Round(time.Minute) != want {
			t.Errorf("retryAfter(%q) = %s, want %s", text, got, want)
		}
	}
}
