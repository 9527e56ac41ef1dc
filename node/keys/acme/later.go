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
	// worthWaiting is the longest that an order waits because the CA says so (RFC 8555, section
	// 6.6): if it is to come again later than that it has failed, and is repeated then.
	worthWaiting = 30 * time.Second
	// mostAnswers is how many failures in a row an order takes from a CA that does not say when
	// to come again.
	mostAnswers = 4
	// mostNonces is how often in a row a request is repeated, after noncePause, because the CA does not
	// take its nonce (RFC 8555, section 6.5). That is no failure of the CA, and any request may meet it.
	mostNonces = 20
	noncePause = 100 * time.Millisecond
	// mostLater bounds what a CA may ask for: its limits last a week at most.
	mostLater = 7 * 24 * time.Hour
)

// laterError says that an order goes on too late to wait for it.
type laterError struct{ after time.Duration }

// Error implements error.
func (e laterError) Error() string {
	return "the ACME server asked to retry after " + e.after.Round(time.Second).String()
}

// retryAfter is when a CA says to come again; 0 where it does not.
func retryAfter(h http.Header, now time.Time) time.Duration {
	text := strings.TrimSpace(h.Get("Retry-After"))
	after := time.Duration(0)
	if seconds, err := strconv.ParseInt(text, 10, 32); err == nil {
		after = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		after = at.Sub(now)
	}
	return min(max(after, 0), mostLater)
}

// backoff is acme.Client.RetryBackoff: how long an order waits after the n-th failure in a row, and
// 0 where it ends.
func backoff(n int, _ *http.Request, r *http.Response) time.Duration {
	after := retryAfter(r.Header, time.Now())
	switch {
	case r.StatusCode == http.StatusBadRequest && n <= mostNonces: // the client repeats no other request that gets 400
		return noncePause
	case after > worthWaiting || n > mostAnswers || r.StatusCode == http.StatusTooManyRequests && after == 0:
		return 0
	case after > 0:
		return after
	}
	return time.Second << min(n-1, 3)
}

// impatient is a transport on which no answer has an order sleep for hours: the client would wait
// as long as the CA says for an authorization, or for a certificate.
type impatient struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t impatient) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := t.RoundTripper.RoundTrip(r)
	if err != nil || answer.StatusCode >= http.StatusMultipleChoices {
		return answer, err
	}
	if after := retryAfter(answer.Header, time.Now()); after > worthWaiting {
		_ = answer.Body.Close()
		return nil, laterError{after}
	}
	return answer, nil
}

// later is how long a CA says to wait before the next order, after one that has failed.
func later(err error, now time.Time) time.Duration {
	var pending laterError
	var refused *acme.Error
	switch {
	case errors.As(err, &pending):
		return pending.after
	case errors.As(err, &refused):
		return retryAfter(refused.Header, now)
	}
	return 0
}

// withRetryTime adds to an error when the CA wants to be asked again.
func withRetryTime(err error, now time.Time) error {
	if after := later(err, now); after > 0 && !errors.As(err, new(laterError)) {
		return fmt.Errorf("%w; %w", err, laterError{after})
	}
	return err
}
