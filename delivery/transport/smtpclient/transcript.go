package smtpclient

import (
	"errors"
	"io"
	"strconv"
	"strings"

	"quorumta/delivery/transport"
	"quorumta/telemetry/transcript"
)

// transcriber describes a session to a transcript. It follows the dialogue even without a capture, because one may
// start between a secret and its echo.
type transcriber struct {
	*transcript.Session
	// confidential is set from the start of a login or of content to the next MAIL. Replies may quote either.
	confidential bool
	// sentConfidential is set once confidential has been.
	sentConfidential bool
	// authenticating is set while the lines that are sent belong to a SASL exchange.
	authenticating bool
	// secrets holds the credentials and SASL responses of the session.
	secrets []string
}

// beginConfidential records a placeholder for the credentials or content that are about to be sent.
func (t *transcriber) beginConfidential(placeholder string) {
	t.confidential = true
	t.sentConfidential = true
	t.Add(transcript.Client, placeholder)
}

// command records a line that is sent.
func (t *transcriber) command(line string) {
	if t.authenticating {
		t.beginConfidential(describeSASLLine(line))
		return
	}
	if strings.HasPrefix(line, "MAIL ") {
		t.confidential = false
	}
	t.Add(transcript.Client, line)
}

// describeSASLLine returns a line of a SASL exchange without the response, which is base64 and has no spaces.
func describeSASLLine(line string) string {
	switch words := strings.Fields(line); len(words) {
	case 2:
		return "AUTH " + words[1]
	case 3:
		return "AUTH " + words[1] + " " + transcript.Withheld
	}
	return transcript.Withheld
}

// reply records the lines of a reply. It removes secrets, and masks text that may quote confidential data.
func (t *transcriber) reply(code int, lines []string) {
	if !t.Active() {
		return
	}
	// A syntax error can be the late reply of a server that took content for commands.
	mayQuote := t.confidential || (t.sentConfidential && code >= 500 && code <= 504)
	for i, line := range lines {
		enhanced, text := cutEnhanced(code, line)
		text = transcript.WithoutSecrets(text, t.secrets)
		if mayQuote {
			text = transcript.MaskUnknownWords(text)
		}
		separator := "-"
		if i == len(lines)-1 {
			separator = " "
		}
		t.Add(transcript.Server, strconv.Itoa(code)+separator+strings.TrimSpace(enhanced+" "+text))
	}
}

// failure records the error that ends the session. Protocol and SASL errors can quote the server.
func (t *transcriber) failure(e *transport.Error) {
	if e.Err == nil || !t.Active() {
		return
	}
	switch {
	case errors.Is(e.Err, io.EOF):
		t.Add(transcript.Note, "the server closed the connection")
	case e.Timeout():
		t.Add(transcript.Note, "timed out")
	case t.sentConfidential && errors.Is(e.Err, transport.ErrProtocol):
		t.Add(transcript.Note, transport.ErrProtocol.Error())
	case t.sentConfidential && t.authenticating:
		t.Add(transcript.Note, "the login could not be completed")
	default:
		t.Add(transcript.Note, e.Err.Error())
	}
}

// writeCommand buffers a command line. The next Flush reports any error.
func (c *Conn) writeCommand(line string) {
	c.transcript.command(line)
	_, _ = c.w.WriteString(line)
	_, _ = c.w.WriteString("\r\n")
}
