package wire

import (
	"errors"
	"os"
	"strconv"
	"strings"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/telemetry/transcript"
)

// exchange is a verb, as in Options.Observe, and the code of its reply.
type exchange struct {
	verb string
	code int
}

// progress holds what is needed to tell at the end of a connection whether it failed, and why.
type progress struct {
	// recent is a ring of the latest exchanges, and count the number of all.
	recent [6]exchange
	count  int
	// accepted is set once a message has been accepted.
	accepted bool
	// reported is set if Options.OnRejected has received a rejection since the last accepted message. firstError is the
	// first other error reply since then.
	reported   bool
	firstError string
	// inContent is set if the connection ended inside a message.
	inContent bool
	readError error
	// handshakeFailure explains a failed TLS handshake.
	handshakeFailure string
}

// last returns the latest exchange, or the zero value.
func (p *progress) last() exchange { return p.recent[(p.count+len(p.recent)-1)%len(p.recent)] }

// describe returns the latest exchanges as a suffix for the cause of a failure, or "" if there was no command.
func (p *progress) describe() string {
	var parts []string
	for i := max(p.count-len(p.recent), 1); i < p.count; i++ { // the first is the greeting
		e := p.recent[i%len(p.recent)]
		parts = append(parts, strings.Replace(e.verb, "?", "invalid", 1)+" "+strconv.Itoa(e.code))
	}
	if len(parts) == 0 {
		return ""
	}
	return " (last commands: " + strings.Join(parts, ", ") + ")"
}

// trackReply adds the reply to a command to the connection's progress.
func (c *Conn) trackReply(code int, enhanced gosmtp.EnhancedCode, text string) {
	p := &c.progress
	if p.readError != nil {
		return
	}
	p.recent[p.count%len(p.recent)] = exchange{c.current.verb, code}
	p.count++
	switch {
	case c.current.verb == "DOT" && code/100 == 2:
		p.accepted = true
		p.reported = false
		p.firstError = ""
	case code < 400, p.firstError != "": // only the first error is recorded
	case p.accepted && stageByVerb[c.current.verb] == "": // some devices send an empty line after the dot
	case c.transcript.untrustedReply: // a filter may quote an unknown command
		p.firstError = formatReply(code, enhanced, transcript.MaskUnknownWords(text))
	default:
		p.firstError = formatReply(code, enhanced, text)
	}
}

// reportEnd passes the failure of a connection that has ended, if any, to Options.OnFailed and the transcript.
func (c *Conn) reportEnd() {
	c.in.detectClientHello()
	if c.in.clientHello && c.tls == nil {
		c.reportHandshakeFailure(errUnexpectedTLS)
	}
	failure := Rejection{Stage: "tls", Reply: c.progress.handshakeFailure}
	if cause := c.failureCause(); failure.Reply == "" && cause != "" {
		failure = Rejection{Stage: "session", Reply: cause + c.progress.describe()}
	}
	if failure.Reply == "" {
		c.transcript.Add(transcript.Note, "connection closed")
		return
	}
	c.transcript.Add(transcript.Note, "connection closed: "+failure.Reply)
	if c.o.OnFailed != nil {
		c.o.OnFailed(c, failure)
	}
}

// failureCause returns why the client's mail did not get in, or "" if a rejection explains that or if the client did
// not try to send any. Health checks and address verifications leave without an error or an unfinished command.
func (c *Conn) failureCause() string {
	p := &c.progress
	ending := "Connection lost"
	switch {
	case c.ctx.Err() != nil, c.gate.isDrainingAndIdle() && errors.Is(p.readError, os.ErrDeadlineExceeded), errors.Is(p.readError, errDraining):
		ending = "The node shut down"
	case errors.Is(p.readError, errSlow):
		ending = "Data rate too low"
	case errors.Is(p.readError, os.ErrDeadlineExceeded):
		ending = "Timeout"
	}
	switch {
	case p.inContent && p.readError != nil:
		return ending + " during the message"
	case p.reported:
		return ""
	case p.firstError != "":
		return p.firstError
	case p.readError == nil:
		return ""
	case errors.Is(p.readError, errEndlessLine):
		return "A command line was too long"
	case c.tx.open:
		return ending + " before the message"
	case p.last().code == 334:
		return ending + " during the login"
	case p.last() == exchange{"STARTTLS", 220}:
		return ending + " after the TLS handshake; the client may have rejected the certificate"
	case !p.accepted && len(c.in.buffered()) > len("QUIT\r"):
		return ending + " within a command; lines must end with CR LF"
	}
	return ""
}
