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
type eximWords struct{}

// linePrefix returns the timestamp and tag that start a line in Exim format.
func (eximWords) head(at time.Time, _, program string, bare bool) string {
	switch {
	case program == own && bare:
		return pid(own)
	case program == own: // eximstats and exigrep expect a space after the date, so they skip this line
		return at.Format("2006-01-02T15:04:05.000Z07:00 ") + own + ": "
	case bare:
		return pid(Exim) + at.Format("2006-01-02 15:04:05 ")
	}
	return at.Format("2006-01-02 15:04:05 ")
}

// completedLine returns Exim's "Completed" line for a message.
func (eximWords) ended(id mail.MessageID) said { return said{Exim, id.Exim() + " Completed"} }

// eventLines returns the Exim log lines for a queue event.
func (w eximWords) record(m *letter, r state.Record) []said {
	var list []said
	id := r.ID.Exim()
	say := func(format string, args ...any) {
		list = append(list, said{Exim, id + " " + fmt.Sprintf(format, args...)})
	}
	switch e := r.Event.(type) {
	case *event.Accepted:
		say("<= %s", w.arrival(e))
	case *event.Delivered:
		flag := "=>"
		for _, n := range e.Recipients {
			say("%s %s%s C=\"%s\"", flag, address(m, n), way(&e.Attempt), strings.ReplaceAll(text(e.Attempt.Reply.String()), `"`, `\"`))
			flag = "->"
		}
	case *event.Deferred:
		for _, n := range e.Recipients {
			say("== %s%s defer (%d)%s: %s", address(m, n), handled(&e.Attempt), eximErrors[e.Error], next(&e.Attempt), because(m, n, &e.Attempt, e.Error))
		}
	case *event.Failed:
		for _, n := range e.Recipients {
			say("** %s%s: %s", address(m, n), way(&e.Attempt), because(m, n, &e.Attempt, e.Error))
		}
	case *event.Expired:
		for _, n := range e.Recipients {
			if e.Attempt.Number > 0 {
				say("== %s%s defer (%d)%s: %s", address(m, n), handled(&e.Attempt), eximErrors[e.Error], next(&e.Attempt), because(m, n, &e.Attempt, e.Error))
			}
			say("** %s%s: retry timeout exceeded", address(m, n), handled(&e.Attempt))
		}
	case *event.Expanded:
		if e.Nobody {
			say("=> :blackhole: <%s> R=%s", address(m, e.Recipient), word(e.Router))
		}
	case *event.Bounced:
		for _, n := range m.open() {
			say("** %s: delivery cancelled by administrator", address(m, n))
		}
	case *event.Removed:
		say("removed by %s", word(e.By))
	case *event.Held:
		say("frozen by %s", word(cmp.Or(e.By, own)))
	case *event.Released:
		say("unfrozen by %s", word(cmp.Or(e.By, own)))
	case *event.Edited:
		for _, n := range e.Drop {
			say("address <%s> marked delivered by %s", address(m, n), word(e.By))
		}
		for i := range e.Add {
			say("address <%s> added by %s", word(e.Add[i].Address.String()), word(e.By))
		}
	case *event.Doubted:
		for _, n := range e.Recipients {
			say("in doubt: %s may have been delivered by %s", address(m, n), word(cmp.Or(e.By.Node, own)))
		}
	}
	return list
}

// arrival returns the fields of Exim's "<=" line: the sender, client, protocol and size.
func (eximWords) arrival(e *event.Accepted) string {
	var b strings.Builder
	b.WriteString(cmp.Or(word(e.Envelope.From.String()), "<>"))
	c := &e.Client
	switch {
	case e.Cause != "":
		fmt.Fprintf(&b, " R=%s U=%s P=local", e.Cause.Exim(), own)
	case c.IP == "":
		fmt.Fprintf(&b, " U=%s P=local", word(cmp.Or(c.Login, own)))
	default:
		fmt.Fprintf(&b, " H=%s[%s] P=%s", caller(c.Name, c.Helo), word(c.IP), strings.ToLower(word(c.Protocol)))
		if c.TLS != "" {
			fmt.Fprintf(&b, " X=%s", cipher(c.TLS))
		}
		if c.Login != "" {
			fmt.Fprintf(&b, " A=login:%s", word(c.Login))
		}
	}
	fmt.Fprintf(&b, " S=%d", e.Size)
	if id := strings.Trim(e.HeaderID, "<> "); id != "" {
		fmt.Fprintf(&b, " id=%s", word(id))
	}
	fmt.Fprintf(&b, " QID=%s", e.ID)
	return b.String()
}

// eximClientName formats a client's DNS name and HELO name for the H= field.
func caller(name, helo string) string {
	var b strings.Builder
	if name = strings.TrimSuffix(name, "."); name != "" {
		b.WriteString(host(name) + " ")
	}
	if helo != "" && !strings.EqualFold(helo, name) {
		b.WriteString("(" + word(helo) + ") ")
	}
	return b.String()
}

// eximCipher formats a TLS version and cipher suite for the X= field.
func cipher(tls string) string { return word(strings.Join(strings.Fields(tls), ":")) }

// eximRecipient formats recipient n, followed by the original address if it results from an alias.
func address(m *letter, n uint32) string {
	to, given := m.of(n)
	if to = word(to); given != "" {
		to += " <" + word(given) + ">"
	}
	return to
}

// eximRouteFields returns the R= and T= fields of a delivery attempt.
func handled(a *event.Attempt) string {
	s := ""
	if a.Router != "" {
		s += " R=" + word(a.Router)
	}
	if a.Transport != "" {
		s += " T=" + word(a.Transport)
	}
	return s
}

// eximHostField returns the H= field of a delivery attempt, or "" if it has no host.
func next(a *event.Attempt) string {
	if a.Host == "" {
		return ""
	}
	s := " H=" + host(a.Host)
	if a.IP != "" {
		s += " [" + word(a.IP) + "]"
	}
	return s
}

// eximDeliveryFields returns the R=, T=, H= and X= fields of a delivery attempt.
func way(a *event.Attempt) string {
	s := handled(a) + next(a)
	if a.TLS != "" {
		s += " X=" + cipher(a.TLS)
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
func because(m *letter, n uint32, a *event.Attempt, kind event.ErrorKind) string {
	if a.Reply.Code == 0 || a.Host == "" {
		return text(a.Reply.Text)
	}
	after := "initial connection"
	switch kind {
	case event.ErrorRecipient:
		to, _ := m.of(n)
		after = "RCPT TO:<" + word(to) + ">"
	case event.ErrorSender:
		after = "MAIL FROM:<" + word(m.from.String()) + ">"
	case event.ErrorContent:
		after = "end of data"
	}
	return "SMTP error from remote mail server after " + after + ": " + text(a.Reply.String())
}

// rejectionLines returns the Exim log line for a rejection, a discard or a failed login.
func (eximWords) refused(what string, f facts) []said {
	reply, from := f.reply(), word(f["from"])
	client := "H=" + caller("", f["helo"]) + "[" + word(f["client"]) + "]"
	rejected, sender := "rejected", " F="+cmp.Or(from, "<>")
	if reply.Transient() {
		rejected = "temporarily rejected"
	}
	why := text(reply.Text)
	line := ""
	switch {
	case what == "login refused":
		by := strings.Map(func(r rune) rune {
			if strings.ContainsRune("-. ", r) {
				return '_'
			}
			return r
		}, cmp.Or(f["by"], "login"))
		line = fmt.Sprintf("%s authenticator failed for [%s]: 535 Incorrect authentication data (set_id=%s)", word(by), word(f["client"]), word(f["login"]))
	case what == "discarded" && f["to"] == "":
		return []said{{}} // each recipient has already been logged
	case what == "discarded" && f["size"] != "":
		line = fmt.Sprintf("%s%s discarded after DATA: %s", client, sender, text(f["rule"]))
	case what == "discarded":
		line = fmt.Sprintf("%s%s RCPT <%s>: discarded by RCPT ACL: %s", client, sender, word(f["to"]), text(f["rule"]))
	case f["stage"] == "connect":
		line = fmt.Sprintf("H=[%s] %s connection in \"connect\" ACL: %s", word(f["client"]), rejected, why)
	case f["stage"] == "rcpt":
		line = fmt.Sprintf("%s%s %s RCPT <%s>: %s", client, sender, rejected, word(f["to"]), eximReason(reply))
	case f["stage"] == "rates", f["stage"] == "login":
		line = fmt.Sprintf("%s %s MAIL <%s>: %s", client, rejected, from, why)
	default:
		line = fmt.Sprintf("%s%s %s after DATA: %s", client, sender, rejected, why)
	}
	return []said{{Exim, line}}
}

// eximReason returns a rejection's text, in the Exim wording that fail2ban matches if there is one.
func eximReason(r mail.Reply) string {
	switch {
	case r.Permanent() && r.Text == "Relaying denied":
		return "relay not permitted"
	case r.Enhanced == "5.1.1":
		return "Unknown user"
	case r.Enhanced == "5.1.2":
		return "Unrouteable address"
	}
	return text(r.Text)
}
