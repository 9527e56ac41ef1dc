package migrate

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"quorumta/internal/lazyregexp"
)

// LogRecipient is the logged outcome for one recipient.
type LogRecipient struct {
	// Line is the log line that records the outcome, and File is the file that contains it.
	File, Line string
	// Program is the MTA that wrote the line: Postfix, Exim or Sendmail.
	Program string
	LogEnvelope
	// To is the final recipient, and Original the recipient as received. For a local delivery by Exim, To is a
	// bare local part, "/file" or "|command". Both are empty if the client was rejected before RCPT.
	To, Original string
	// Rejection is the SMTP reply that rejected the client, or empty if the mail was accepted.
	Rejection string
	// Failed means that the mail was accepted and delivery failed permanently. Deferred means that it was
	// deferred.
	Failed, Deferred bool
	// Unroutable means that delivery failed because the MTA itself could not route the address. Discarded means
	// that the mail was deliberately dropped.
	Unroutable, Discarded bool
	// Host is the name or IP address of the next hop, or empty for a local delivery. Port is empty if it was
	// not logged.
	Host, Port string
}

// LogEnvelope holds the logged details of a message. Size is 0 if it was not logged.
type LogEnvelope struct {
	LogClient
	Sender string
	Size   int64
}

// LogClient describes the client that sent a message. The zero value means a local program.
type LogClient struct {
	IP, Name, Helo, Login string
	// Service names the receiving service, such as "submission". It is empty for the default service.
	Service string
	TLS     bool
}

// LogVisitor receives the parsed records. An error from a callback stops ReadLogs.
type LogVisitor struct {
	// Recipient is called for each recipient.
	Recipient func(LogRecipient) error
	// Message is called with all recipients of each message whose start and end both appear in the logs.
	Message func([]LogRecipient) error
	// UnknownSender counts recipients whose sender is unknown because the message arrived before the logs begin.
	UnknownSender int
}

// ProbeSyslogName is the syslog name under which Postfix logs synthetic test queries. Read skips those lines.
const ProbeSyslogName = "postfix-asked"

// maxTracked limits the number of incomplete messages and their recipients that are held in memory.
const maxTracked = 200_000

// logParser holds the parser state across lines and files.
type logParser struct {
	visitor *LogVisitor
	file    string
	// mta names the MTA that wrote the current line.
	mta        string
	inProgress map[string]*loggedMessage
	// tracked counts the messages in open and their recipients.
	tracked int
	// entry is the partly read journald entry.
	entry journalEntry
}

// loggedMessage is the state of a message that has not completed yet.
type loggedMessage struct {
	LogEnvelope
	// hasSender is set once the sender is known. complete is set if the client is known too and to lists all
	// recipients so far.
	hasSender, complete bool
	to                  []LogRecipient
}

// ReadLogs parses the log files in order and passes their records to v.
//
// An MTA logs a message over several lines. The state of each message is kept until the message completes, or until
// too many are incomplete. LogVisitor callbacks run on the goroutine that calls ReadLogs.
func ReadLogs(paths []string, v *LogVisitor) error {
	r := &logParser{visitor: v, inProgress: map[string]*loggedMessage{}}
	for _, path := range paths {
		if err := r.readFile(path); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// readFile parses one log file, decompressing it if necessary.
func (r *logParser) readFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	text, end, err := decompress(bufio.NewReaderSize(f, 1<<16))
	if err != nil {
		return err
	}
	defer end()
	r.file = path
	lines := bufio.NewReaderSize(text, 1<<20)
	for long := false; ; {
		line, more, err := lines.ReadLine()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if !long && !more { // skip overlong lines; no line of interest is that long
			if err := r.parseLine(string(bytes.TrimPrefix(line, []byte("\ufeff")))); err != nil {
				return err
			}
		}
		long = more
	}
}

var (
	// syslogLine matches a traditional syslog line with any date format, and captures the program and the
	// message.
	syslogLine = lazyregexp.New(`^(?:\S+ +){1,6}?([\w.@-]+(?:/[\w.-]+)*)\[\d+\]: (.*)$`)
	// rfc5424Line matches a syslog line in RFC 5424 format.
	rfc5424Line = lazyregexp.New(`^<\d+>1 \S+ \S+ (\S+) \S+ \S+ (?:-|\[.*?\]) (.*)$`)
)

// parseLine detects the format of a log line and processes it.
func (r *logParser) parseLine(line string) error {
	if done, err := r.parseJournalLine(line); done {
		return err
	}
	form := syslogLine
	if strings.HasPrefix(line, "<") {
		form = rfc5424Line
	}
	if m := form.FindStringSubmatch(line); m != nil {
		return r.dispatch(m[1], m[2], line)
	}
	if eximTime.MatchString(line) {
		return r.parseExim(line, line)
	}
	return nil
}

// dispatch passes a log message to the parser for the MTA that the program name belongs to.
func (r *logParser) dispatch(name, text, line string) error {
	switch dir, last := splitProgram(name); {
	case dir == ProbeSyslogName:
		return nil
	case dir != "":
		return r.parsePostfix(dir, last, text, line)
	case strings.HasPrefix(name, "exim"):
		return r.parseExim(text, line)
	case strings.Contains(name, "sendmail") || strings.HasPrefix(name, "sm-"):
		r.mta = "Sendmail"
		return r.parseSendmail(text, line)
	}
	return nil
}

// splitProgram splits a syslog program name at its last slash.
func splitProgram(name string) (dir, last string) {
	i := strings.LastIndexByte(name, '/')
	return name[:max(i, 0)], name[i+1:]
}

// trackMessage returns the state of the message with the given ID, creating it if necessary.
func (r *logParser) trackMessage(id string) *loggedMessage {
	m := r.inProgress[id]
	if m == nil {
		if r.tracked >= maxTracked { // assume that these messages never complete in the logs
			clear(r.inProgress)
			r.tracked = 0
		}
		m = &loggedMessage{}
		r.inProgress[id] = m
		r.tracked++
	}
	return m
}

// finishMessage discards the state of a completed message, and passes it to the visitor if it was logged in
// full.
func (r *logParser) finishMessage(id string) error {
	m := r.inProgress[id]
	if m == nil {
		return nil
	}
	delete(r.inProgress, id)
	r.tracked -= 1 + len(m.to)
	if !m.complete || !m.hasSender || len(m.to) == 0 {
		return nil
	}
	return r.visitor.Message(m.to)
}

// emitDelivery passes the outcome of a delivery attempt to the visitor, or counts it as UnknownSender if the sender
// is unknown.
func (r *logParser) emitDelivery(line string, m *loggedMessage, x LogRecipient) error {
	if !m.hasSender {
		r.visitor.UnknownSender++
		return nil
	}
	x.File = r.file
	x.Line = line
	x.Program = r.mta
	x.LogEnvelope = m.LogEnvelope
	if x.Original == "" {
		x.Original = x.To
	}
	if !x.Deferred && m.complete {
		m.to = append(m.to, x)
		r.tracked++
	}
	return r.visitor.Recipient(x)
}

// emitRejection passes a rejection to the visitor.
func (r *logParser) emitRejection(line string, e LogEnvelope, to, reply string) error {
	return r.visitor.Recipient(LogRecipient{File: r.file, Line: line, Program: r.mta, LogEnvelope: e, To: to, Original: to, Rejection: reply})
}
