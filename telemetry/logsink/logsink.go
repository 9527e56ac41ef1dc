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

// DestinationHint returns "" if to is a valid log destination, and otherwise a hint that lists the valid forms.
func DestinationHint(destination string) string {
	scheme, rest, found := strings.Cut(destination, "://")
	switch {
	case destination == "", destination == Stderr, destination == Journal, destination == Syslog, !found && strings.Contains(destination, "/"):
		return ""
	case found && scheme == "unix" && strings.HasPrefix(rest, "/"):
		return ""
	case found && (scheme == "udp" || scheme == "tcp") && strings.Contains(rest, ":") && !strings.Contains(rest, "/"):
		return ""
	}
	return "use stderr, journal, syslog, udp://host:514, tcp://host:514, unix:///path/to/socket or a file path"
}

// NeedsPriority reports whether lines for the destination must start with their syslog priority.
func NeedsPriority(destination string) bool {
	return destination == Journal || destination == Syslog || strings.Contains(destination, "://")
}

// Open opens a log destination. It returns nil for standard error.
func Open(destination string, o Options) (Sink, error) {
	if problem := DestinationHint(destination); problem != "" {
		return nil, fmt.Errorf("invalid log destination %q: %s", destination, problem)
	}
	network, address, found := strings.Cut(destination, "://")
	switch {
	case destination == "" || destination == Stderr:
		return nil, nil
	case destination == Journal:
		return &journalSink{Options: o, socket: journalSocket}, nil
	case destination == Syslog:
		return newSyslogSink(o, "unix", "/dev/log"), nil
	case found:
		return newSyslogSink(o, network, address), nil
	}
	return openFile(destination), nil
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
	for rawLine := range bytes.Lines(text) {
		// Severity 6 is informational (RFC 5424, section 6.2.1). A prefix such as "<4>" overrides it.
		l := line{severity: 6, program: defaultProgram, pid: fmt.Sprint(os.Getpid()), text: bytes.TrimSuffix(rawLine, []byte("\n"))}
		if len(l.text) > 3 && l.text[0] == '<' && l.text[2] == '>' {
			l.severity = int(l.text[1] - '0')
			l.text = l.text[3:]
		}
		if head, rest, found := bytes.Cut(l.text, []byte("]: ")); o.Tagged && found {
			if program, pid, found := bytes.Cut(head, []byte("[")); found {
				l.program = string(program)
				l.pid = string(pid)
				l.text = rest
			}
		}
		if err := f(l); err != nil {
			return n, err
		}
		n += len(rawLine)
	}
	return n, nil
}
