package acme

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
)

const (
	// maxInlineWait is the longest Retry-After (RFC 8555, section 6.6) that an order waits for. With a longer
	// one it fails and is retried then.
	maxInlineWait = 30 * time.Second
	// maxFailures is the number of consecutive failed requests that an order retries.
	maxFailures = 4
	// maxNonceRetries limits the retries, after noncePause, of a request with a rejected nonce (RFC 8555,
	// section 6.5). That can happen to any request and is not a CA failure.
	maxNonceRetries = 20
	noncePause      = 100 * time.Millisecond
	// maxRetryAfter caps Retry-After. CA rate limits last at most a week.
	maxRetryAfter = 7 * 24 * time.Hour
)

// retryLaterError means that the CA requested a delay longer than maxInlineWait.
type retryLaterError struct{ after time.Duration }

// Error implements error.
func (e retryLaterError) Error() string {
	return "the ACME server asked to retry after " + e.after.Round(time.Second).String()
}

// retryAfter returns the delay in a Retry-After header, or 0.
func retryAfter(h http.Header, now time.Time) time.Duration {
	text := strings.TrimSpace(h.Get("Retry-After"))
	after := time.Duration(0)
	if seconds, err := strconv.ParseInt(text, 10, 32); err == nil {
		after = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		after = at.Sub(now)
	}
	return min(max(after, 0), maxRetryAfter)
}

// backoff implements acme.Client.RetryBackoff. It returns the delay after the nth consecutive failure, or 0 to
// give up.
func backoff(n int, _ *http.Request, r *http.Response) time.Duration {
	after := retryAfter(r.Header, time.Now())
	switch {
	case r.StatusCode == http.StatusBadRequest && n <= maxNonceRetries: // the client retries a 400 only for a bad nonce
		return noncePause
	case after > maxInlineWait || n > maxFailures || r.StatusCode == http.StatusTooManyRequests && after == 0:
		return 0
	case after > 0:
		return after
	}
	return time.Second << min(n-1, 3)
}

// boundedWaitTransport turns a successful response with a long Retry-After into an error. The client would
// otherwise sleep for as long as the CA says while it polls.
type boundedWaitTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t boundedWaitTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil || resp.StatusCode >= http.StatusMultipleChoices {
		return resp, err
	}
	if after := retryAfter(resp.Header, time.Now()); after > maxInlineWait {
		_ = resp.Body.Close()
		return nil, retryLaterError{after}
	}
	return resp, nil
}

// requestedDelay returns the delay that the CA requested in a failed order's error, or 0.
func requestedDelay(err error, now time.Time) time.Duration {
	var pending retryLaterError
	var refused *acme.Error
	switch {
	case errors.As(err, &pending):
		return pending.after
	case errors.As(err, &refused):
		return retryAfter(refused.Header, now)
	}
	return 0
}

// withRetryTime adds the CA's requested delay to err.
func withRetryTime(err error, now time.Time) error {
	if after := requestedDelay(err, now); after > 0 && !errors.As(err, new(retryLaterError)) {
		return fmt.Errorf("%w; %w", err, retryLaterError{after})
	}
	return err
}
