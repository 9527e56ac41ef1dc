package console

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// Exit statuses: a contract with scripts.
const (
	ExitOK         = 0
	ExitFailed     = 1
	ExitUsage      = 2
	ExitNoMajority = 75 // EX_TEMPFAIL: the same command may work later
)

// Statuses are what commands end with, for the manual.
var Statuses = []struct {
	Code  int
	Means string
}{
	{ExitOK, "The command succeeded."},
	{ExitFailed, "The command failed. For `test address`: the mail would be deferred."},
	{ExitUsage, "The command line is invalid. For `test address`: the mail would bounce."},
	{ExitNoMajority, "The cluster has no quorum or no leader at the moment. The same command may succeed later."},
}

// Streams are where a command prints.
type Streams struct {
	Out, Err io.Writer
	// Binary is Out for what is no text; nil where that is a terminal.
	Binary io.Writer
}

// ErrSaid is an error whose text the user has seen already.
var ErrSaid = errors.New("said")

// Exit is the end of a command that has said what there was to say, with a status
// of its own.
type Exit int

// Error implements error.
func (e Exit) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// Is makes it an ErrSaid.
func (e Exit) Is(target error) bool { return target == ErrSaid }

// UsageError is an error of the command line itself.
type UsageError struct{ Text string }

// Error implements error.
func (e UsageError) Error() string { return e.Text }

// Status is the exit status of a command that ended with err.
func Status(err error) int {
	var usage UsageError
	var exit Exit
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &usage):
		return ExitUsage
	case errors.As(err, &exit):
		return int(exit)
	case errors.Is(err, api.ErrNoMajority):
		return ExitNoMajority
	}
	return ExitFailed
}

// OneLine keeps a remote server's words on one line, and from drawing on the
// terminal.
func OneLine(s string) string { return mail.Printable(s) }

// ToTerminal has all that is printed go out as people may see it: commands print
// what strangers have written. JSON means the same.
func (s Streams) ToTerminal() Streams {
	binary := s.Out
	if f, ok := s.Out.(*os.File); ok {
		if _, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS); err == nil {
			binary = nil
		}
	}
	return Streams{Out: mail.Terminal(s.Out), Err: mail.Terminal(s.Err), Binary: binary}
}
