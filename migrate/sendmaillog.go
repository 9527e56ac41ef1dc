package migrate

import (
	"cmp"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
)

var (
	// sendmailRejection matches a rejection by one of the check_* rule sets.
	sendmailRejection = lazyregexp.New(`^ruleset=check_(rcpt|mail|relay), arg1=<?([^>,]*)>?,(?: arg2=[^,]*,)? relay=(.*), reject=(\d\d\d .*)$`)
	// sendmailRelay matches relay=name [ip].
	sendmailRelay = lazyregexp.New(`relay=([^ ,\[]*) ?(?:\[([^\]]*)\])?`)
	// sendmailTo matches a comma-separated list of recipients.
	sendmailTo = lazyregexp.New(`^to=(.*?), (?:ctladdr|delay)=`)
)

// parseSendmail processes one Sendmail log line.
func (r *logParser) parseSendmail(text, line string) error {
	x := queueIDLine.FindStringSubmatch(text)
	if x == nil {
		return nil
	}
	text = x[2]
	relay := sendmailRelay.FindStringSubmatch(text)
	from := LogClient{TLS: true} // TLS is logged on a separate line, so assume it
	if relay != nil && relay[2] != "" {
		from.IP = relay[2]
		from.Name = strings.TrimSuffix(relay[1], ".")
	}
	fields := parseLogFields(text)
	if no := sendmailRejection.FindStringSubmatch(text); no != nil {
		e := LogEnvelope{LogClient: from}
		if m := r.inProgress[x[1]]; m != nil {
			e.Sender = m.Sender
		}
		switch no[1] {
		case "mail":
			e.Sender = no[2]
			no[2] = ""
		case "relay":
			no[2] = ""
		}
		return r.emitRejection(line, e, no[2], no[4])
	}
	if sender, ok := fields["from"]; ok {
		m := r.trackMessage(x[1])
		m.LogEnvelope = LogEnvelope{LogClient: from, Sender: sender}
		m.hasSender = true
		m.Size, _ = strconv.ParseInt(fields["size"], 10, 64)
		return nil
	}
	to := sendmailTo.FindStringSubmatch(text)
	_, stat, ended := strings.Cut(text, "stat=")
	if to == nil || !ended {
		return nil
	}
	d := LogRecipient{Deferred: strings.HasPrefix(stat, "Deferred") || strings.HasPrefix(stat, "queued")}
	d.Failed = !d.Deferred && !strings.HasPrefix(stat, "Sent")
	d.Unroutable = d.Failed && strings.HasPrefix(stat, "User unknown") && fields["mailer"] == "local"
	if relay != nil && fields["mailer"] != "local" {
		d.Host = cmp.Or(strings.TrimSuffix(relay[1], "."), relay[2])
	}
	m := r.trackMessage(x[1])
	// ctladdr names the alias that led to this recipient, or else a local account that sent the message.
	if alias := fields["ctladdr"]; strings.Contains(alias, "@") && !strings.EqualFold(alias, m.Sender) {
		d.Original = alias
	}
	for one := range strings.SplitSeq(to[1], ",") {
		d.To = strings.Trim(one, "<>")
		if err := r.emitDelivery(line, m, d); err != nil {
			return err
		}
	}
	return nil
}
