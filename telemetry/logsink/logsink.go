// Package logsink implements the log destinations other than standard error: files with external rotation,
// syslog and the systemd journal.
//
// A single goroutine writes whole lines to an outlet. A write may block, for example while syslog restarts;
// package telemetry shields callers from that. Lines for syslog and the journal start with their priority,
// such as "<6>" (sd-daemon(3)).
package logsink

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
)

// Options describes the lines that an outlet receives. All fields are required.
type Options struct {
	// Host is the host name sent to remote syslog servers.
	Host string
	// Tagged is true if lines start with a tag such as "postfix/smtp[4711]: ". Untagged lines are attributed
	// to this program.
	Tagged bool
}

// Sink is a log destination.
type Sink interface {
	io.Writer
	// Reopen makes a file outlet check for rotation before its next write, and a Follower resolve its name again.
	Reopen()
}

// The destinations that are named by a keyword.
const (
	Stderr  = "stderr"
	Journal = "journal"
	Syslog  = "syslog"
)

// Check returns "" if to is a valid log destination, and otherwise a hint that lists the valid forms.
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

// NeedsPriority reports whether lines for the destination must start with their syslog priority.
func NeedsPriority(to string) bool {
	return to == Journal || to == Syslog || strings.Contains(to, "://")
}

// Open opens a log destination. It returns nil for standard error.
func Open(to string, o Options) (Sink, error) {
	if problem := Check(to); problem != "" {
		return nil, fmt.Errorf("invalid log destination %q: %s", to, problem)
	}
	network, address, found := strings.Cut(to, "://")
	switch {
	case to == "" || to == Stderr:
		return nil, nil
	case to == Journal:
		return &journal{Options: o, socket: journalSocket}, nil
	case to == Syslog:
		return newSyslog(o, "unix", "/dev/log"), nil
	case found:
		return newSyslog(o, network, address), nil
	}
	return openFile(to), nil
}

// defaultProgram is the program name for lines without a tag.
const defaultProgram = "quorumta"

// line is a parsed log line.
type line struct {
	// severity is the syslog severity, from 3 (error) to 7 (debug).
	severity     int
	program, pid string
	text         []byte
}

// mailFacility is the syslog facility LOG_MAIL.
const mailFacility = 2

// forEachLine parses the priority and tag of each line in text and calls f, stopping at the first error. It
// returns the number of bytes in the lines before that error, as io.Writer requires.
func (o Options) forEachLine(text []byte, f func(line) error) (n int, err error) {
	for one := range bytes.Lines(text) {
		l := line{severity: 6, program: defaultProgram, pid: fmt.Sprint(os.Getpid()), text: bytes.TrimSuffix(one, []byte("\n"))}
		if len(l.text) > 3 && l.text[0] == '<' && l.text[2] == '>' {
			l.severity, l.text = int(l.text[1]-'0'), l.text[3:]
		}
		if head, rest, found := bytes.Cut(l.text, []byte("]: ")); o.Tagged && found {
			if program, pid, found := bytes.Cut(head, []byte("[")); found {
				l.program, l.pid, l.text = string(program), string(pid), rest
			}
		}
		if err := f(l); err != nil {
			return n, err
		}
		n += len(one)
	}
	return n, nil
}
