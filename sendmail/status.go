package sendmail

import "fmt"

// exitStatus is an exit status (sysexits(3)).
type exitStatus int

// The exit statuses that the command uses.
const (
	exitUsage       exitStatus = 64 // invalid options or no recipients
	exitDataErr     exitStatus = 65 // invalid message or address
	exitNoUser      exitStatus = 67 // the recipient was rejected
	exitUnavailable exitStatus = 69 // the relay rejected the message permanently
	exitIOErr       exitStatus = 74 // standard input or output failed
	exitTempFail    exitStatus = 75 // temporary failure
	exitConfig      exitStatus = 78 // the configuration cannot be read
)

// exitError is an error with the exit status that it causes.
type exitError struct {
	Status exitStatus
	Err    error
}

// Error implements error.
func (f *exitError) Error() string { return f.Err.Error() }

// Unwrap returns the reason.
func (f *exitError) Unwrap() error { return f.Err }

// exitErrorf returns a *exitError with the given exit status and formatted message.
func exitErrorf(s exitStatus, format string, args ...any) error {
	return &exitError{s, fmt.Errorf(format, args...)}
}
