package maillog

import (
	"cmp"
	"fmt"
	"os/user"
	"strconv"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// postfixFormat formats lines like Postfix's daemons.
type postfixFormat struct {
	// uids caches UIDs by account name. Only the goroutine that writes events uses it.
	uids map[string]string
}

// uid returns the UID of an account, or that of "nobody" if the account does not exist on this host.
func (p postfixFormat) uid(login string) string {
	if n, known := p.uids[login]; known {
		return n
	}
	n := "65534"
	if u, err := user.Lookup(login); err == nil {
		n = u.Uid
	}
	if len(p.uids) < maxCached {
		p.uids[login] = n
	}
	return n
}

// linePrefix returns the syslog-style timestamp, host and tag that start a line.
func (postfixFormat) linePrefix(at time.Time, host, program string, omitPrefix bool) string {
	if omitPrefix {
		return syslogTag(program)
	}
	return at.Format(time.Stamp) + " " + host + " " + syslogTag(program)
}

// completedLine returns qmgr's "removed" line for a message.
func (postfixFormat) completedLine(id mail.MessageID) logLine {
	return logLine{"postfix/qmgr", id.Hex() + ": removed"}
}

// eventLines returns the Postfix log lines for a queue event.
func (p postfixFormat) eventLines(m *messageState, r state.Record) []logLine {
	var list []logLine
	emit := func(program, format string, args ...any) {
		list = append(list, logLine{"postfix/" + program, r.ID.Hex() + ": " + fmt.Sprintf(format, args...)})
	}
	outcomes := func(to []uint32, a *event.Attempt, status string) {
		for _, n := range to {
			emit(deliveryAgent(a), "to=<%s>%s", postfixRecipient(m, n), p.outcomeFields(m, a, r.At, status))
		}
	}
	switch e := r.Event.(type) {
	case *event.Accepted:
		return p.arrivalLines(e)
	case *event.Delivered:
		outcomes(e.Recipients, &e.Attempt, "sent")
	case *event.Deferred:
		outcomes(e.Recipients, &e.Attempt, "deferred")
	case *event.Failed:
		outcomes(e.Recipients, &e.Attempt, "bounced")
	case *event.Expired:
		if e.Attempt.Number > 0 {
			outcomes(e.Recipients, &e.Attempt, "deferred")
		}
		emit("qmgr", "from=<%s>, status=expired, returned to sender", escapeWord(m.from.String()))
	case *event.Expanded:
		if e.IntentionallyEmpty && e.Effect != event.EffectRedundant {
			outcomes([]uint32{e.Recipient}, &event.Attempt{Reply: mail.Reply{Text: "discarded"}}, "sent")
		}
	case *event.Bounced:
		outcomes(m.bounced, &event.Attempt{Reply: mail.Reply{Enhanced: "5.0.0", Text: "returned by " + e.By + ": " + e.Reason}}, "bounced")
	case *event.Held:
		if len(e.Recipients) == 0 {
			emit("postsuper", "placed on hold")
		}
		for _, n := range e.Recipients {
			emit("postsuper", "to=<%s>, placed on hold", postfixRecipient(m, n))
		}
	case *event.Released:
		emit("postsuper", "released from hold")
	case *event.InDoubt:
		for _, n := range e.Recipients {
			emit("qmgr", "to=<%s>, in doubt: %s may have delivered it", postfixRecipient(m, n), escapeWord(cmp.Or(e.By.Node, ownProgram)))
		}
	}
	return list
}

// arrivalLines returns the lines that Postfix's daemons log for a new message.
func (p postfixFormat) arrivalLines(e *event.Accepted) []logLine {
	id := e.ID.Hex()
	c := &e.Client
	var list []logLine
	if e.Cause == "" {
		if c.IP == "" {
			list = append(list, logLine{"postfix/pickup", fmt.Sprintf("%s: uid=%s from=<%s>", id, p.uid(c.Login), escapeWord(cmp.Or(c.Login, ownProgram)))})
		} else {
			login := ""
			if c.Login != "" {
				login = ", sasl_method=LOGIN, sasl_username=" + escapeWord(c.Login)
			}
			list = append(list, logLine{
				"postfix/smtpd", fmt.Sprintf("%s: client=%s[%s]%s",
					id, cmp.Or(escapeHost(strings.TrimSuffix(c.Name, ".")), "unknown"), escapeWord(c.IP), login),
			})
		}
	}
	list = append(list, logLine{"postfix/cleanup", fmt.Sprintf("%s: message-id=<%s>", id, escapeWord(strings.Trim(e.HeaderID, "<> ")))})
	if e.Cause != "" && !e.Journal {
		list = append(list, logLine{"postfix/bounce", fmt.Sprintf("%s: sender notification: %s", e.Cause.Hex(), id)})
	}
	return append(list, logLine{"postfix/qmgr", fmt.Sprintf("%s: from=<%s>, size=%d, nrcpt=%d (queue active)",
		id, escapeWord(e.Envelope.From.String()), e.Size, len(e.Envelope.Recipients))})
}

// postfixRecipient formats recipient n for the to= field, adding orig_to= if it results from an alias.
func postfixRecipient(m *messageState, n uint32) string {
	to, original := m.recipientAt(n)
	to = escapeWord(to)
	if original != "" {
		to += ">, orig_to=<" + escapeWord(original)
	}
	return to
}

// deliveryAgent returns the Postfix daemon to which a delivery attempt is attributed.
func deliveryAgent(a *event.Attempt) string {
	switch {
	case a.IP != "" || a.Host != "":
		return "smtp"
	case a.Transport != "":
		return "pipe"
	}
	return "error"
}

// outcomeFields returns the relay, delay, dsn and status fields of a delivery line.
func (postfixFormat) outcomeFields(m *messageState, a *event.Attempt, at time.Time, status string) string {
	relay := cmp.Or(escapeHost(a.Host), escapeWord(a.Transport), "none")
	if a.IP != "" {
		relay += "[" + escapeWord(a.IP) + "]"
	}
	delay := max(0, at.Sub(m.AcceptedAt))
	elapsed := min(a.Duration, delay)
	enhanced := a.Reply.Enhanced
	if enhanced == "" {
		enhanced = map[string]string{"sent": "2.0.0", "deferred": "4.0.0", "bounced": "5.0.0"}[status]
	}
	reason := describeReply(a)
	if a.Reply.Code != 0 && a.Host != "" && status != "sent" {
		reason = fmt.Sprintf("host %s said: %s", relay, reason)
	}
	return fmt.Sprintf(", relay=%s, delay=%s, delays=0/%s/0/%s, dsn=%s, status=%s (%s)",
		relay, formatSeconds(delay), formatSeconds(delay-elapsed), formatSeconds(elapsed), escapeWord(enhanced), status, escapeText(reason))
}

// formatSeconds formats a delay like Postfix: two significant digits below 10 seconds, and whole seconds
// above.
func formatSeconds(d time.Duration) string {
	s := d.Seconds()
	switch {
	case s < 0.01:
		return "0"
	case s < 10:
		text := strconv.FormatFloat(s, 'g', 2, 64)
		return text
	}
	return strconv.FormatFloat(s, 'f', 0, 64)
}

// rejectionLines returns the Postfix log line for a rejection, a discard or a failed login.
func (postfixFormat) rejectionLines(message string, f logAttrs) []logLine {
	reply := f.reply()
	client := "unknown[" + escapeWord(f["client"]) + "]"
	from := escapeWord(f["from"])
	to := escapeWord(f["to"])
	if from == "<>" {
		from = ""
	}
	details := fmt.Sprintf("; from=<%s> to=<%s> proto=ESMTP helo=<%s>", from, to, escapeWord(f["helo"]))
	code := fmt.Sprintf("%03d %s", reply.Code, cmp.Or(reply.Enhanced, fmt.Sprintf("%d.7.1", reply.Code/100)))
	reason := strings.ReplaceAll(escapeText(reply.Text), ";", ",")
	line := ""
	switch {
	case message == "login refused":
		line = fmt.Sprintf("warning: %s: SASL LOGIN authentication failed: %s, sasl_username=%s", client, escapeText(f["reason"]), escapeWord(f["login"]))
	case message == "discarded" && f["to"] == "":
		return []logLine{{}} // each recipient has already been logged
	case message == "discarded" && f["size"] != "":
		return []logLine{{"postfix/cleanup", fmt.Sprintf("NOQUEUE: discard: END-OF-MESSAGE from %s: %s%s", client, escapeText(f["rule"]), details)}}
	case message == "discarded":
		line = fmt.Sprintf("NOQUEUE: discard: RCPT from %s: <%s>: Recipient address triggers DISCARD %s%s", client, to, escapeText(f["rule"]), details)
	case f["stage"] == "connect":
		line = fmt.Sprintf("NOQUEUE: reject: CONNECT from %s: %s <%s>: Client host rejected: %s; proto=SMTP", client, code, client, reason)
	case f["stage"] == "rcpt":
		line = fmt.Sprintf("NOQUEUE: reject: RCPT from %s: %s <%s>: %s%s", client, code, to, postfixReason(reply, reason), details)
	case f["stage"] == "rates", f["stage"] == "login":
		line = fmt.Sprintf("NOQUEUE: reject: MAIL from %s: %s <%s>: Sender address rejected: %s%s", client, code, from, reason, details)
	default:
		// code[4:] is the enhanced status code, without the reply code.
		return []logLine{{"postfix/cleanup", fmt.Sprintf("NOQUEUE: milter-reject: END-OF-MESSAGE from %s: %s%s", client, code[4:]+" "+reason, details)}}
	}
	return []logLine{{"postfix/smtpd", line}}
}

// postfixReason returns a rejection's text, in the Postfix wording that fail2ban matches if there is one.
func postfixReason(r mail.Reply, reason string) string {
	switch {
	case r.Permanent() && r.Text == mail.RelayingDenied().Text:
		return "Relay access denied"
	case r.Enhanced == "5.1.1":
		return "Recipient address rejected: User unknown"
	}
	return "Recipient address rejected: " + reason
}
