package migrate

import (
	"net/netip"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
)

var (
	// queueIDLine matches a line that starts with a queue ID.
	queueIDLine = lazyregexp.New(`^([0-9A-Za-z]{6,}): (.*)$`)
	// postfixClient matches client=name[address].
	postfixClient = lazyregexp.New(`client=([^\[,]*)\[([^\]]*)\]`)
	// postfixRejection matches a rejection, and captures the SMTP command, the client and the reply.
	postfixRejection = lazyregexp.New(`^[0-9A-Za-z]+: (?:milter-)?reject: (CONNECT|HELO|EHLO|MAIL|RCPT) from ([^\[]*)\[([^\]]*)\][^ ]* (\d\d\d .*)$`)
	// postfixRelay matches the name, address and port of a next hop.
	postfixRelay = lazyregexp.New(`^([^\[]*)\[(.*)\](?::(\d+))?$`)
	// logFieldPattern matches name=<value> or name=value.
	logFieldPattern = lazyregexp.New(`(?:^|[ ,])(\w+)=(?:<([^>]*)>|([^ ,]*))`)
)

// parseLogFields returns the name=value fields of text. The first occurrence of a name wins.
func parseLogFields(text string) map[string]string {
	fields := map[string]string{}
	for _, m := range logFieldPattern.FindAllStringSubmatch(text, -1) {
		if _, exists := fields[m[1]]; !exists {
			// The value is in one of two alternative groups.
			fields[m[1]] = m[2] + m[3]
		}
	}
	return fields
}

// parsePostfix processes one Postfix log line. service is "postfix", optionally followed by a slash and a
// service name.
func (r *logParser) parsePostfix(service, program, text, line string) error {
	r.mta = "Postfix"
	_, service = splitProgram(service)
	if strings.HasPrefix(service, "postfix") {
		service = ""
	}
	if x := postfixRejection.FindStringSubmatch(text); x != nil {
		return r.parsePostfixRejection(service, x, line)
	}
	// The groups are the queue ID and the rest of the line.
	x := queueIDLine.FindStringSubmatch(text)
	if x == nil || x[1] == "NOQUEUE" {
		return nil
	}
	text = x[2]
	if text == "removed" {
		return r.finishMessage(x[1])
	}
	switch fields := parseLogFields(text); program {
	case "smtpd":
		if c := postfixClient.FindStringSubmatch(text); c != nil {
			m := r.trackMessage(x[1])
			// This line does not record TLS. Assume it, since accepted mail met any TLS requirement.
			m.LogClient = LogClient{IP: c[2], Name: postfixClientName(c[1]), Login: fields["sasl_username"], Service: service, TLS: true}
			m.complete = true
		}
	case "pickup":
		r.trackMessage(x[1]).complete = true
	case "qmgr":
		if from, ok := fields["from"]; ok {
			m := r.trackMessage(x[1])
			m.Sender = from
			m.hasSender = true
			m.Size, _ = strconv.ParseInt(fields["size"], 10, 64)
		}
	case "smtp", "lmtp", "local", "virtual", "pipe", "error", "discard":
		if fields["to"] != "" && fields["status"] != "" {
			_, reason, _ := strings.Cut(text, " (")
			d := LogRecipient{
				To: fields["to"], Original: fields["orig_to"],
				Unroutable: program == "error" || strings.Contains(strings.ToLower(reason), "unknown user"), Discarded: program == "discard",
			}
			return r.parsePostfixDelivery(r.trackMessage(x[1]), d, fields, reason, line)
		}
	}
	return nil
}

// parsePostfixRejection reports the rejection in x, a match of postfixRejection, to the visitor. Its groups are the
// SMTP command, the client's name, its IP address and the reply.
func (r *logParser) parsePostfixRejection(service string, x []string, line string) error {
	reply := x[4]
	rest := ""
	// Split the trailing name=value fields from the reply.
	for _, fieldStart := range []string{"; from=<", "; proto=", "; to=<"} {
		if i := strings.LastIndex(reply, fieldStart); i >= 0 {
			rest = reply[i+2:] + rest
			reply = reply[:i]
		}
	}
	if x[1] != "RCPT" && strings.HasPrefix(reply[1:], "52 ") { // rejected for its size, which is not logged
		return nil
	}
	fields := parseLogFields(rest)
	client := LogClient{IP: x[3], Name: postfixClientName(x[2]), Helo: fields["helo"], Login: fields["sasl_username"], Service: service}
	return r.emitRejection(line, LogEnvelope{LogClient: client, Sender: fields["from"]}, fields["to"], reply)
}

// parsePostfixDelivery fills in the status and next hop of a delivery attempt and reports it to the visitor.
func (r *logParser) parsePostfixDelivery(m *loggedMessage, x LogRecipient, fields map[string]string, reason, line string) error {
	x.Failed = fields["status"] == "bounced"
	x.Deferred = fields["status"] == "deferred"
	x.Unroutable = x.Unroutable && x.Failed
	if h := postfixRelay.FindStringSubmatch(fields["relay"]); h != nil {
		if _, err := netip.ParseAddr(h[2]); err == nil { // otherwise it is a socket path
			x.Host = h[1]
			x.Port = h[3]
		}
	}
	// A forwarded message has its own queue ID and log lines. A message for which no host was found has no
	// next hop to report.
	if strings.HasPrefix(reason, "forwarded as ") || (x.Failed && !x.Unroutable && fields["relay"] == "none") {
		m.complete = false
		return nil
	}
	return r.emitDelivery(line, m, x)
}

// postfixClientName returns name, or "" if Postfix logged the client as "unknown".
func postfixClientName(name string) string {
	if name == "unknown" {
		return ""
	}
	return name
}
