package maillog

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// eximFormat formats lines like Exim's main log.
type eximFormat struct{}

// linePrefix returns the timestamp and tag that start a line in Exim format.
func (eximFormat) linePrefix(at time.Time, _, program string, omitPrefix bool) string {
	switch {
	case program == ownProgram && omitPrefix:
		return syslogTag(ownProgram)
	case program == ownProgram: // eximstats and exigrep expect a space after the date, so they skip this line
		return at.Format("2006-01-02T15:04:05.000Z07:00 ") + ownProgram + ": "
	case omitPrefix:
		return syslogTag(Exim) + at.Format("2006-01-02 15:04:05 ")
	}
	return at.Format("2006-01-02 15:04:05 ")
}

// completedLine returns Exim's "Completed" line for a message.
func (eximFormat) completedLine(id mail.MessageID) logLine {
	return logLine{Exim, id.Exim() + " Completed"}
}

// eventLines returns the Exim log lines for a queue event.
func (ef eximFormat) eventLines(m *messageState, r state.Record) []logLine {
	var list []logLine
	id := r.ID.Exim()
	emit := func(format string, args ...any) {
		list = append(list, logLine{Exim, id + " " + fmt.Sprintf(format, args...)})
	}
	switch e := r.Event.(type) {
	case *event.Accepted:
		emit("<= %s", ef.arrivalFields(e))
	case *event.Delivered:
		// Exim marks the first recipient of a delivery with =>, and the others with ->.
		flag := "=>"
		for _, n := range e.Recipients {
			emit("%s %s%s C=\"%s\"",
				flag, eximRecipient(m, n), eximDeliveryFields(&e.Attempt), strings.ReplaceAll(escapeText(e.Attempt.Reply.String()), `"`, `\"`))
			flag = "->"
		}
	case *event.Deferred:
		for _, n := range e.Recipients {
			emit("== %s%s defer (%d)%s: %s", eximRecipient(m, n), eximRouteFields(&e.Attempt),
				eximErrors[e.Error], eximHostField(&e.Attempt), eximFailureText(m, n, &e.Attempt, e.Error))
		}
	case *event.Failed:
		for _, n := range e.Recipients {
			emit("** %s%s: %s", eximRecipient(m, n), eximDeliveryFields(&e.Attempt), eximFailureText(m, n, &e.Attempt, e.Error))
		}
	case *event.Expired:
		for _, n := range e.Recipients {
			if e.Attempt.Number > 0 {
				emit("== %s%s defer (%d)%s: %s", eximRecipient(m, n), eximRouteFields(&e.Attempt),
					eximErrors[e.Error], eximHostField(&e.Attempt), eximFailureText(m, n, &e.Attempt, e.Error))
			}
			emit("** %s%s: retry timeout exceeded", eximRecipient(m, n), eximRouteFields(&e.Attempt))
		}
	case *event.Expanded:
		if e.IntentionallyEmpty && e.Effect != event.EffectRedundant {
			emit("=> :blackhole: <%s> R=%s", eximRecipient(m, e.Recipient), escapeWord(e.Router))
		}
	case *event.Bounced:
		for _, n := range m.bounced {
			emit("** %s: delivery cancelled by administrator", eximRecipient(m, n))
		}
	case *event.Removed:
		emit("removed by %s", escapeWord(e.By))
	case *event.Held:
		if len(e.Recipients) == 0 {
			emit("frozen by %s", escapeWord(cmp.Or(e.By, ownProgram)))
		}
		for _, n := range e.Recipients {
			emit("address <%s> held by %s", eximRecipient(m, n), escapeWord(cmp.Or(e.By, ownProgram)))
		}
	case *event.Released:
		emit("unfrozen by %s", escapeWord(cmp.Or(e.By, ownProgram)))
	case *event.Edited:
		for _, n := range e.Drop {
			emit("address <%s> marked delivered by %s", eximRecipient(m, n), escapeWord(e.By))
		}
		for i := range e.Add {
			emit("address <%s> added by %s", escapeWord(e.Add[i].Address.String()), escapeWord(e.By))
		}
	case *event.InDoubt:
		for _, n := range e.Recipients {
			emit("in doubt: %s may have been delivered by %s", eximRecipient(m, n), escapeWord(cmp.Or(e.By.Node, ownProgram)))
		}
	}
	return list
}

// arrivalFields returns the fields of Exim's "<=" line: the sender, client, protocol and size.
func (eximFormat) arrivalFields(e *event.Accepted) string {
	var b strings.Builder
	b.WriteString(cmp.Or(escapeWord(e.Envelope.From.String()), "<>"))
	c := &e.Client
	switch {
	case e.Cause != "":
		fmt.Fprintf(&b, " R=%s U=%s P=local", e.Cause.Exim(), ownProgram)
	case c.IP == "":
		fmt.Fprintf(&b, " U=%s P=local", escapeWord(cmp.Or(c.Login, ownProgram)))
	default:
		fmt.Fprintf(&b, " H=%s[%s] P=%s", eximClientName(c.Name, c.Helo), escapeWord(c.IP), strings.ToLower(escapeWord(c.Protocol)))
		if c.TLS != "" {
			fmt.Fprintf(&b, " X=%s", eximCipher(c.TLS))
		}
		if c.Login != "" {
			fmt.Fprintf(&b, " A=login:%s", escapeWord(c.Login))
		}
	}
	fmt.Fprintf(&b, " S=%d", e.Size)
	if id := strings.Trim(e.HeaderID, "<> "); id != "" {
		fmt.Fprintf(&b, " id=%s", escapeWord(id))
	}
	fmt.Fprintf(&b, " QID=%s", e.ID)
	return b.String()
}

// eximClientName formats a client's DNS name and HELO name for the H= field.
func eximClientName(name, helo string) string {
	var b strings.Builder
	name = strings.TrimSuffix(name, ".")
	if name != "" {
		b.WriteString(escapeHost(name) + " ")
	}
	if helo != "" && !strings.EqualFold(helo, name) {
		b.WriteString("(" + escapeWord(helo) + ") ")
	}
	return b.String()
}

// eximCipher formats a TLS version and cipher suite for the X= field.
func eximCipher(tls string) string { return escapeWord(strings.Join(strings.Fields(tls), ":")) }

// eximRecipient formats recipient n, followed by the original address if it results from an alias.
func eximRecipient(m *messageState, n uint32) string {
	to, original := m.recipientAt(n)
	to = escapeWord(to)
	if original != "" {
		to += " <" + escapeWord(original) + ">"
	}
	return to
}

// eximRouteFields returns the R= and T= fields of a delivery attempt.
func eximRouteFields(a *event.Attempt) string {
	s := ""
	if a.Router != "" {
		s += " R=" + escapeWord(a.Router)
	}
	if a.Transport != "" {
		s += " T=" + escapeWord(a.Transport)
	}
	return s
}

// eximHostField returns the H= field of a delivery attempt, or "" if it has no host.
func eximHostField(a *event.Attempt) string {
	if a.Host == "" {
		return ""
	}
	s := " H=" + escapeHost(a.Host)
	if a.IP != "" {
		s += " [" + escapeWord(a.IP) + "]"
	}
	return s
}

// eximDeliveryFields returns the R=, T=, H= and X= fields of a delivery attempt.
func eximDeliveryFields(a *event.Attempt) string {
	s := eximRouteFields(a) + eximHostField(a)
	if a.TLS != "" {
		s += " X=" + eximCipher(a.TLS)
	}
	return s
}

// eximErrors maps error kinds to Exim's error numbers.
var eximErrors = map[event.ErrorKind]int{
	event.ErrorRecipient: -44, event.ErrorSender: -45, event.ErrorContent: -46,
	event.ErrorTimeout: 110, event.ErrorConnectTimeout: 110, event.ErrorRefused: 111, event.ErrorConnect: 113, event.ErrorLost: -18,
	event.ErrorTLSRequired: -38, event.ErrorTLS: -37, event.ErrorAuth: -42, event.ErrorRouting: -1, event.ErrorQuota: -22,
}

// eximFailureText returns the reason for a failed attempt in Exim's wording.
func eximFailureText(m *messageState, n uint32, a *event.Attempt, kind event.ErrorKind) string {
	if a.Reply.Code == 0 || a.Host == "" {
		return escapeText(a.Reply.Text)
	}
	after := "initial connection"
	switch kind {
	case event.ErrorRecipient:
		to, _ := m.recipientAt(n)
		after = "RCPT TO:<" + escapeWord(to) + ">"
	case event.ErrorSender:
		after = "MAIL FROM:<" + escapeWord(m.from.String()) + ">"
	case event.ErrorContent:
		after = "end of data"
	}
	return "SMTP error from remote mail server after " + after + ": " + escapeText(describeReply(a))
}

// rejectionLines returns the Exim log line for a rejection, a discard or a failed login.
func (eximFormat) rejectionLines(message string, f logAttrs) []logLine {
	reply := f.reply()
	from := escapeWord(f["from"])
	client := "H=" + eximClientName("", f["helo"]) + "[" + escapeWord(f["client"]) + "]"
	rejected := "rejected"
	sender := " F=" + cmp.Or(from, "<>")
	if reply.Transient() {
		rejected = "temporarily rejected"
	}
	reason := escapeText(reply.Text)
	line := ""
	switch {
	case message == "login refused":
		by := strings.Map(func(r rune) rune {
			if strings.ContainsRune("-. ", r) {
				return '_'
			}
			return r
		}, cmp.Or(f["by"], "login"))
		line = fmt.Sprintf("%s authenticator failed for [%s]: 535 Incorrect authentication data (set_id=%s)",
			escapeWord(by), escapeWord(f["client"]), escapeWord(f["login"]))
	case message == "discarded" && f["to"] == "":
		return []logLine{{}} // each recipient has already been logged
	case message == "discarded" && f["size"] != "":
		line = fmt.Sprintf("%s%s discarded after DATA: %s", client, sender, escapeText(f["rule"]))
	case message == "discarded":
		line = fmt.Sprintf("%s%s RCPT <%s>: discarded by RCPT ACL: %s", client, sender, escapeWord(f["to"]), escapeText(f["rule"]))
	case f["stage"] == "connect":
		line = fmt.Sprintf("H=[%s] %s connection in \"connect\" ACL: %s", escapeWord(f["client"]), rejected, reason)
	case f["stage"] == "rcpt":
		line = fmt.Sprintf("%s%s %s RCPT <%s>: %s", client, sender, rejected, escapeWord(f["to"]), eximReason(reply))
	case f["stage"] == "rates", f["stage"] == "login":
		line = fmt.Sprintf("%s %s MAIL <%s>: %s", client, rejected, from, reason)
	default:
		line = fmt.Sprintf("%s%s %s after DATA: %s", client, sender, rejected, reason)
	}
	return []logLine{{Exim, line}}
}

// eximReason returns a rejection's text, in the Exim wording that fail2ban matches if there is one.
func eximReason(r mail.Reply) string {
	switch {
	case r.Permanent() && r.Text == mail.RelayingDenied().Text:
		return "relay not permitted"
	case r.Enhanced == "5.1.1":
		return "Unknown user"
	case r.Enhanced == "5.1.2":
		return "Unrouteable address"
	}
	return escapeText(r.Text)
}
