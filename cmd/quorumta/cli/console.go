package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"quorumta/admin/api"
	"quorumta/mail"
)

// Exit statuses. Scripts depend on these values.
const (
	ExitOK        = 0
	ExitFailed    = 1
	ExitUsage     = 2
	ExitDifferent = 3
	ExitNoQuorum  = 75 // EX_TEMPFAIL: the same command may work later
)

// ExitStatuses describes the exit statuses for the man pages and the reference.
var ExitStatuses = []struct {
	Code  int
	Means string
}{
	{ExitOK, "The command succeeded."},
	{ExitFailed, "The command failed. For `test address`: the mail would be deferred."},
	{ExitUsage, "The command line is invalid. For `test address`: the mail would bounce."},
	{ExitDifferent, "For `cluster config diff --exit-code`: the configurations differ."},
	{ExitNoQuorum, "The cluster has no quorum or no leader at the moment, or a node is unreachable. The same command may succeed later. If the message says that the outcome is unknown, the change may take effect anyway."},
}

// Streams holds a command's standard output and standard error.
type Streams struct {
	Out, Err io.Writer
	// Binary is standard output without escaping, for binary data. It is nil if standard output is a terminal.
	Binary io.Writer
}

// ErrReported marks a failure that the command has already reported, so that it is not printed again.
var ErrReported = errors.New("said")

// Exit is an error that sets the exit status of a command that has already printed its result.
type Exit int

// Error implements error.
func (e Exit) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// Is reports whether target is ErrReported, so that an Exit is never printed.
func (e Exit) Is(target error) bool { return target == ErrReported }

// UsageError reports an invalid command line. It results in ExitUsage.
type UsageError struct{ Text string }

// Error implements error.
func (e UsageError) Error() string { return e.Text }

// ExitStatus returns the exit status for a command that returned err.
func ExitStatus(err error) int {
	var usage UsageError
	var exit Exit
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &usage):
		return ExitUsage
	case errors.As(err, &exit):
		return int(exit)
	case errors.Is(err, api.ErrNoQuorum):
		return ExitNoQuorum
	}
	return ExitFailed
}

// WithEscaping returns streams that escape terminal control characters, because commands print untrusted text.
// The escaping does not change the meaning of JSON.
func (s Streams) WithEscaping() Streams {
	binary := s.Out
	if f, ok := s.Out.(*os.File); ok {
		if _, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS); err == nil {
			binary = nil
		}
	}
	return Streams{Out: mail.NewTerminalWriter(s.Out), Err: mail.NewTerminalWriter(s.Err), Binary: binary}
}
