package migrate

import (
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
)

var (
	// eximTime matches the timestamp that starts a line of Exim's main log, and most lines that it sends to
	// syslog.
	eximTime = lazyregexp.New(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?(?: [+-]\d{4})?(?: \[\d+\])? `)
	// eximMessage matches a line about a message, and captures its ID, the event flag and the rest.
	eximMessage = lazyregexp.New(`^([0-9A-Za-z]{6}-[0-9A-Za-z]{6,11}-[0-9A-Za-z]{2,4}) (<=|=>|->|>>|\*\*|==|Completed)\s*(.*)$`)
	// eximHost matches H=name (helo) [ip]:port.
	eximHost = lazyregexp.New(`\bH=(?:([\w.-]+) )?(?:\((\S*)\) )?\[([^\]]*)\](?::(\d+))?`)
	// eximRejection matches the rejection of a recipient, a sender, a HELO name or a connection.
	eximRejection = lazyregexp.New(`(?:F=<([^>]*)> )?(temporarily )?rejected (RCPT|MAIL|EHLO or HELO|connection in "connect" ACL):?(?: <([^>]*)>| [^ :]+)?:? ?(.*)$`)
	// eximLogin matches A=authenticator:name.
	eximLogin = lazyregexp.New(`\bA=[\w-]+:(\S+)`)
	// eximSize matches S=bytes.
	eximSize = lazyregexp.New(` S=(\d+)`)
	// eximTo matches a recipient, followed by its parent and original addresses.
	eximTo = lazyregexp.New(`^(\S+)(?: \(([^)]*)\))?(?: <([^>]*)>)?`)
)

// parseEximClient extracts the client details from an Exim log line.
func parseEximClient(text string) LogClient {
	from := LogClient{TLS: strings.Contains(text, " X=")}
	if h := eximHost.FindStringSubmatch(text); h != nil {
		from.Name = h[1]
		from.Helo = h[2]
		from.IP = h[3]
		if from.Helo == "" {
			from.Helo = from.Name // Exim omits the HELO name if it equals the host name
		}
	}
	if a := eximLogin.FindStringSubmatch(text); a != nil {
		from.Login = a[1]
	}
	return from
}

// parseExim processes one Exim log line.
func (r *logParser) parseExim(text, line string) error {
	r.mta = "Exim"
	text = text[len(eximTime.FindString(text)):]
	x := eximMessage.FindStringSubmatch(text)
	if x == nil {
		return r.parseEximRejection(text, line)
	}
	if x[2] == "Completed" {
		return r.finishMessage(x[1])
	}
	m := r.trackMessage(x[1])
	if x[2] == "<=" {
		sender, rest, _ := strings.Cut(x[3], " ")
		m.LogEnvelope = LogEnvelope{LogClient: parseEximClient(rest), Sender: strings.Trim(sender, "<>")}
		if s := eximSize.FindStringSubmatch(rest); s != nil {
			m.Size, _ = strconv.ParseInt(s[1], 10, 64)
		}
		m.hasSender = true
		m.complete = true
		return nil
	}
	to := eximTo.FindStringSubmatch(x[3])
	if to == nil {
		return nil
	}
	d := LogRecipient{To: strings.TrimSuffix(to[1], ":"), Original: to[3], Failed: x[2] == "**", Deferred: x[2] == "=="}
	if h := eximHost.FindStringSubmatch(x[3]); h != nil {
		d.Host = h[1]
		d.Port = h[4]
		if d.Host == "" {
			d.Host = h[3]
		}
	}
	d.Discarded = d.To == ":blackhole:"
	d.Unroutable = d.Failed && !strings.Contains(x[3], " T=")
	return r.emitDelivery(line, m, d)
}

// parseEximRejection reports a rejection to the visitor, if the Exim log line describes one.
func (r *logParser) parseEximRejection(text, line string) error {
	x := eximRejection.FindStringSubmatch(text)
	if x == nil || !strings.Contains(text, "H=") || strings.Contains(text, "message too big") { // the message size is not logged
		return nil
	}
	code := "550 "
	if x[2] != "" {
		code = "451 "
	}
	e := LogEnvelope{LogClient: parseEximClient(text), Sender: x[1]}
	if x[3] == "MAIL" {
		e.Sender = x[4]
		x[4] = ""
	}
	return r.emitRejection(line, e, x[4], strings.TrimSpace(code+x[5]))
}
