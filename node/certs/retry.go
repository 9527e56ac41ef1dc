package certs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"quorumta/internal/timeutil"
)

const (
	// maxInlineWait is the longest Retry-After (RFC 8555, section 6.6) that an order waits for. With a longer
	// one it fails and is retried then.
	maxInlineWait = 30 * time.Second
	// maxPollWait is the same limit for a CA that is working on the order.
	maxPollWait = 2 * time.Minute
	// maxFailures is the number of consecutive failed requests that an order retries.
	maxFailures = 4
	// maxNonceRetries limits the retries, after noncePause, of a request with a rejected nonce (RFC 8555,
	// section 6.5). That can happen to any request and is not a CA failure.
	maxNonceRetries = 20
	noncePause      = 100 * time.Millisecond
	// maxRetryAfter caps Retry-After. CA rate limits last at most a week.
	maxRetryAfter = 7 * 24 * time.Hour
)

// retryLaterError means that the CA requested a delay longer than an order waits.
type retryLaterError struct{ after time.Duration }

// Error implements error.
func (e retryLaterError) Error() string {
	return "the ACME server asked to retry after " + e.after.Round(time.Second).String()
}

// retryAfter returns the delay in a Retry-After header, or 0.
func retryAfter(h http.Header, now time.Time) time.Duration {
	text := strings.TrimSpace(h.Get("Retry-After"))
	delay := time.Duration(0)
	if seconds, err := strconv.ParseInt(text, 10, 32); err == nil {
		delay = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		delay = at.Sub(now)
	}
	return min(max(delay, 0), maxRetryAfter)
}

// retryBackoff implements acme.Client.RetryBackoff. It returns the delay after the nth consecutive failure, or 0 to
// give up.
func retryBackoff(n int, _ *http.Request, r *http.Response) time.Duration {
	delay := retryAfter(r.Header, time.Now())
	switch {
	case r.StatusCode == http.StatusBadRequest && n <= maxNonceRetries: // the client retries a 400 only for a bad nonce
		return noncePause
	case delay > maxInlineWait || n > maxFailures || (r.StatusCode == http.StatusTooManyRequests && delay == 0):
		return 0
	case delay > 0:
		return delay
	}
	return timeutil.Backoff{Min: time.Second, Max: 8 * time.Second}.Delay(n - 1)
}

// pollingKey marks the context of requests after which the client waits for the CA to finish.
type pollingKey struct{}

// withPolling returns a context whose requests boundedWaitTransport examines.
func withPolling(ctx context.Context) context.Context {
	return context.WithValue(ctx, pollingKey{}, true)
}

// boundedWaitTransport turns a response about unfinished work into an error if its Retry-After exceeds maxPollWait.
// The client would otherwise sleep for as long as the CA says while it polls.
type boundedWaitTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper. It returns a retryLaterError if a poll finds the order or authorization
// unfinished, and the CA asks for a wait of more than maxPollWait.
func (t boundedWaitTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil || resp.StatusCode >= http.StatusMultipleChoices || r.Context().Value(pollingKey{}) == nil {
		return resp, err
	}
	delay := retryAfter(resp.Header, time.Now())
	if delay <= maxPollWait {
		return resp, nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxDocumentBytes))
	_ = resp.Body.Close()
	if err != nil {
		return nil, err
	}
	var object struct {
		Status string `json:"Status"`
	}
	_ = json.Unmarshal(body, &object) // a certificate chain is not JSON
	if object.Status == acme.StatusPending || object.Status == acme.StatusProcessing {
		return nil, retryLaterError{delay}
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// isUnfinished reports whether an order that has ended with err may still succeed, because the CA is only slow, busy
// or unreachable.
func isUnfinished(err error) bool {
	if acmeErr, ok := errors.AsType[*acme.Error](err); ok {
		return acmeErr.StatusCode >= http.StatusInternalServerError || acmeErr.StatusCode == http.StatusTooManyRequests
	}
	_, noResponse := errors.AsType[*url.Error](err) // it also wraps a retryLaterError
	return noResponse || errors.Is(err, context.DeadlineExceeded)
}

// requestedDelay returns the delay that the CA requested in a failed order's error, or 0.
func requestedDelay(err error, now time.Time) time.Duration {
	var pending retryLaterError
	var acmeErr *acme.Error
	switch {
	case errors.As(err, &pending):
		return pending.after
	case errors.As(err, &acmeErr):
		return retryAfter(acmeErr.Header, now)
	}
	return 0
}

// withRetryTime adds the CA's requested delay to err.
func withRetryTime(err error, now time.Time) error {
	if delay := requestedDelay(err, now); delay > 0 && !errors.As(err, new(retryLaterError)) {
		return fmt.Errorf("%w; %w", err, retryLaterError{delay})
	}
	return err
}
