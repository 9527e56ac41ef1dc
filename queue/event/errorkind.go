package event

import "strconv"

// errorNames holds the names of the error kinds, as used in commands and conditions.
var errorNames = [...]string{
	"", "routing", "connect", "tls", "timeout", "lost", "greeting", "sender", "recipient", "content", "internal",
	"refused", "timeout_connect", "auth_failed", "tls_required", "quota",
}

// String returns the kind's name as operators see it, or "" for ErrorNone.
func (k ErrorKind) String() string {
	if int(k) < len(errorNames) {
		return errorNames[k]
	}
	return strconv.Itoa(int(k))
}

// NewestError is the highest ErrorKind.
const NewestError = ErrorQuota
