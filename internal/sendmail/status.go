package sendmail

import "fmt"

// Status is an exit status (sysexits(3)).
type Status int

// The exit statuses that the command uses.
const (
	Usage       Status = 64 // invalid options or no recipients
	Data        Status = 65 // invalid message or address
	NoUser      Status = 67 // the recipient was rejected
	Unavailable Status = 69 // the relay rejected the message permanently
	IOError     Status = 74 // standard input or output failed
	TempFail    Status = 75 // temporary failure
	Config      Status = 78 // the configuration cannot be read
)

// Failure is an error with the exit status that it causes.
type Failure struct {
	Status Status
	Err    error
}

// Error implements error.
func (f *Failure) Error() string { return f.Err.Error() }

// Unwrap returns the reason.
func (f *Failure) Unwrap() error { return f.Err }

// Fail returns a *Failure with the given exit status and formatted message.
func Fail(s Status, format string, args ...any) error {
	return &Failure{s, fmt.Errorf(format, args...)}
}
