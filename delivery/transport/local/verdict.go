package local

import (
	"fmt"
	"os"
	"slices"
	"syscall"

	"quorumta/mail"
)

// sysexits maps exit statuses to their names in sysexits.h and to RFC 3463 codes without the class.
var sysexits = map[int]struct{ name, code string }{
	64: {"EX_USAGE", "3.5"}, 65: {"EX_DATAERR", "6.0"}, 66: {"EX_NOINPUT", "3.0"},
	67: {"EX_NOUSER", "1.1"}, 68: {"EX_NOHOST", "1.2"}, 69: {"EX_UNAVAILABLE", "3.0"},
	70: {"EX_SOFTWARE", "3.0"}, 71: {"EX_OSERR", "3.0"}, 72: {"EX_OSFILE", "3.5"},
	73: {"EX_CANTCREAT", "2.0"}, 74: {"EX_IOERR", "3.0"}, 75: {"EX_TEMPFAIL", "3.0"},
	76: {"EX_PROTOCOL", "5.0"}, 77: {"EX_NOPERM", "7.0"}, 78: {"EX_CONFIG", "3.5"},
}

// exitReply converts an exit status and the command's output to an SMTP reply. Statuses 126 and 127 (from a
// shell or loader) and death by signal are local problems, and always temporary.
func (t *Pipe) exitReply(state *os.ProcessState, output string) mail.Reply {
	status := state.ExitCode()
	msg := fmt.Sprintf("the command exited with status %d", status)
	if ws, ok := state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return mail.Reply{Code: 451, Enhanced: "4.3.0", Text: withOutput("the command was killed by signal "+ws.Signal().String(), output)}
	}
	if status == 0 {
		return mail.Reply{Code: 250, Enhanced: "2.0.0", Text: "delivered to command"}
	}
	sysexit, ok := sysexits[status]
	if ok {
		msg += " (" + sysexit.name + ")"
	} else {
		sysexit.code = "3.0"
	}
	r := mail.Reply{Code: 554, Enhanced: "5." + sysexit.code, Text: withOutput(msg, output)}
	if status == 126 || status == 127 || slices.Contains(t.o.TemporaryStatuses, status) {
		r.Code = 451
		r.Enhanced = "4." + sysexit.code
	}
	return r
}

// withOutput appends the command's output, if any, to a description.
func withOutput(msg, output string) string {
	if output == "" {
		return msg
	}
	return msg + ":\n" + output
}

// outputBuffer keeps the first limit bytes of a command's output.
type outputBuffer struct {
	limit int
	buf   []byte
}

// Write implements io.Writer. It discards bytes beyond the limit and never fails.
func (o *outputBuffer) Write(p []byte) (int, error) {
	o.buf = append(o.buf, p[:min(len(p), o.limit-len(o.buf))]...)
	return len(p), nil
}

// String returns the output, sanitized for logs and DSNs.
func (o *outputBuffer) String() string { return SanitizeOutput(string(o.buf)) }
