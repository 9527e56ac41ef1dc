// Package outlet has the places where a log goes but standard error: a file that others
// rotate, syslog, and systemd's journal.
//
// An outlet is written to by one goroutine, whole lines at a time. It may wait, as for a
// syslog that is started again: who logs does not (package telemetry). Lines for syslog and
// journal begin with their priority, as "<6>" (sd-daemon(3)).
package outlet

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
)

// Options says how lines look. All fields are needed.
type Options struct {
	// Host is the node's name, for syslog on other machines.
	Host string
	// Tagged: lines begin with who says them, as "postfix/smtp[4711]: ". Others are this
	// program's.
	Tagged bool
}

// Outlet takes lines.
type Outlet interface {
	io.Writer
	// Reopen has the next line go to what the name stands for by then.
	Reopen()
}

// The names of outlets that are no addresses.
const (
	Stderr  = "stderr"
	Journal = "journal"
	Syslog  = "syslog"
)

// Check says what is wrong with the name of an outlet; "" for a good one.
func Check(to string) string {
	scheme, rest, found := strings.Cut(to, "://")
	switch {
	case to == "", to == Stderr, to == Journal, to == Syslog, !found && strings.Contains(to, "/"):
		return ""
	case found && scheme == "unix" && strings.HasPrefix(rest, "/"):
		return ""
	case found && (scheme == "udp" || scheme == "tcp") && strings.Contains(rest, ":") && !strings.Contains(rest, "/"):
		return ""
	}
	return "use stderr, journal, syslog, udp://host:514, tcp://host:514, unix:///path/to/socket or a file path"
}

// Ranked reports whether lines for an outlet begin with their priority.
func Ranked(to string) bool {
	return to == Journal || to == Syslog || strings.Contains(to, "://")
}

// Open opens an outlet by its name; nil for standard error.
func Open(to string, o Options) (Outlet, error) {
	if wrong := Check(to); wrong != "" {
		return nil, fmt.Errorf("invalid log destination %q: %s", to, wrong)
	}
	network, address, found := strings.Cut(to, "://")
	switch {
	case to == "" || to == Stderr:
		return nil, nil
	case to == Journal:
		return &journal{Options: o, socket: journalSocket}, nil
	case to == Syslog:
		return &syslog{Options: o, network: "unix", address: "/dev/log"}, nil
	case found:
		return &syslog{Options: o, network: network, address: address}, nil
	}
	return openFile(to)
}

// own is what lines without a tag are told by.
const own = "quorumta"

// line is one of the log.
type line struct {
	// severity is syslog's: 3 is an error, 7 is for who looks for one.
	severity     int
	program, pid string
	text         []byte
}

// mailFacility is syslog's for mail.
const mailFacility = 2

// lines calls f for each line of a text, until that fails.
func (o Options) lines(text []byte, f func(line) error) error {
	for one := range bytes.Lines(text) {
		l := line{severity: 6, program: own, pid: fmt.Sprint(os.Getpid()), text: bytes.TrimSuffix(one, []byte("\n"))}
		if len(l.text) > 3 && l.text[0] == '<' && l.text[2] == '>' {
			l.severity, l.text = int(l.text[1]-'0'), l.text[3:]
		}
		if head, rest, found := bytes.Cut(l.text, []byte("]: ")); o.Tagged && found {
			if program, pid, found := bytes.Cut(head, []byte("[")); found {
				l.program, l.pid, l.text = string(program), string(pid), rest
			}
		}
		if err := f(l); err != nil {
			return err
		}
	}
	return nil
}
