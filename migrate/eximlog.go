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

// parseExim processes one Exim log line. It records an arrival (<=), or reports a delivery, a failure (**), a
// deferral (==) or a rejection to the visitor.
func (r *logParser) parseExim(text, line string) error {
	r.mta = "Exim"
	text = text[len(eximTime.FindString(text)):]
	// The groups are the message ID, the event flag and the rest of the line.
	match := eximMessage.FindStringSubmatch(text)
	if match == nil {
		return r.parseEximRejection(text, line)
	}
	if match[2] == "Completed" {
		return r.finishMessage(match[1])
	}
	m := r.trackMessage(match[1])
	if match[2] == "<=" {
		sender, rest, _ := strings.Cut(match[3], " ")
		m.LogEnvelope = LogEnvelope{LogClient: parseEximClient(rest), Sender: strings.Trim(sender, "<>")}
		if s := eximSize.FindStringSubmatch(rest); s != nil {
			m.Size, _ = strconv.ParseInt(s[1], 10, 64)
		}
		m.hasSender = true
		m.complete = true
		return nil
	}
	to := eximTo.FindStringSubmatch(match[3])
	if to == nil {
		return nil
	}
	delivery := LogRecipient{To: strings.TrimSuffix(to[1], ":"), Original: to[3], Failed: match[2] == "**", Deferred: match[2] == "=="}
	if h := eximHost.FindStringSubmatch(match[3]); h != nil {
		delivery.Host = h[1]
		delivery.Port = h[4]
		if delivery.Host == "" {
			delivery.Host = h[3]
		}
	}
	delivery.Discarded = delivery.To == ":blackhole:"
	// A failure without a transport (T=) happened during routing.
	delivery.Unroutable = delivery.Failed && !strings.Contains(match[3], " T=")
	return r.emitDelivery(line, m, delivery)
}

// parseEximRejection reports a rejection to the visitor, if the Exim log line describes one.
func (r *logParser) parseEximRejection(text, line string) error {
	// The groups are: 1 sender, 2 "temporarily", 3 rejected command, 4 its address, 5 reason.
	match := eximRejection.FindStringSubmatch(text)
	if match == nil || !strings.Contains(text, "H=") || strings.Contains(text, "message too big") { // the message size is not logged
		return nil
	}
	code := "550 "
	if match[2] != "" {
		code = "451 "
	}
	envelope := LogEnvelope{LogClient: parseEximClient(text), Sender: match[1]}
	if match[3] == "MAIL" {
		envelope.Sender = match[4]
		match[4] = ""
	}
	return r.emitRejection(line, envelope, match[4], strings.TrimSpace(code+match[5]))
}
