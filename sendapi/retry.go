package sendapi

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/security/login"
)

// unknownDelay is the advice after a deferral that has no known end, such as that of a policy rule.
const unknownDelay = time.Minute

// limitError is the refusal by a limit that will admit the request after some seconds.
type limitError struct {
	error
	seconds int
}

// Error implements error.
func (e limitError) Error() string { return fmt.Sprintf("%v; retry after %d s", e.error, e.seconds) }

// newLimitError returns a resource_exhausted error that advises a retry after wait, rounded up to a whole second.
func newLimitError(cause error, wait time.Duration) error {
	seconds := int((wait + time.Second - 1) / time.Second)
	return api.NewError(connect.CodeResourceExhausted, limitError{cause, max(seconds, 1)})
}

// lockedOutError returns the error for a client that has sent too many invalid keys.
func lockedOutError() error {
	return newLimitError(errors.New("too many requests with invalid API keys came from your IP address"), login.LockoutWindow)
}

// retryAfter returns the seconds after which a request that has failed with err may succeed, or 0 if a retry is futile.
func retryAfter(err error) int {
	if limited, ok := errors.AsType[limitError](err); ok {
		return limited.seconds
	}
	if code := connect.CodeOf(err); code == connect.CodeUnavailable || code == connect.CodeResourceExhausted {
		return 1
	}
	return 0
}

// setRetryAfter adds Retry-After to the header of an error response if a retry may succeed.
func setRetryAfter(header interface{ Set(name, value string) }, err error) {
	if seconds := retryAfter(err); seconds > 0 {
		header.Set("Retry-After", strconv.Itoa(seconds))
	}
}
