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

// parseSendmail processes one Sendmail log line. It records a message's sender, or reports a rejection or a delivery
// attempt to the visitor.
func (r *logParser) parseSendmail(text, line string) error {
	x := queueIDLine.FindStringSubmatch(text)
	if x == nil {
		return nil
	}
	text = x[2]
	relay := sendmailRelay.FindStringSubmatch(text)
	client := LogClient{TLS: true} // TLS is logged on a separate line, so assume it
	if relay != nil && relay[2] != "" {
		client.IP = relay[2]
		client.Name = strings.TrimSuffix(relay[1], ".")
	}
	fields := parseLogFields(text)
	// The groups are: 1 rule set, 2 checked address, 3 client, 4 reply.
	if rejection := sendmailRejection.FindStringSubmatch(text); rejection != nil {
		e := LogEnvelope{LogClient: client}
		if m := r.inProgress[x[1]]; m != nil {
			e.Sender = m.Sender
		}
		switch rejection[1] {
		case "mail":
			e.Sender = rejection[2]
			rejection[2] = ""
		case "relay":
			rejection[2] = ""
		}
		return r.emitRejection(line, e, rejection[2], rejection[4])
	}
	if sender, ok := fields["from"]; ok {
		m := r.trackMessage(x[1])
		m.LogEnvelope = LogEnvelope{LogClient: client, Sender: sender}
		m.hasSender = true
		m.Size, _ = strconv.ParseInt(fields["size"], 10, 64)
		return nil
	}
	to := sendmailTo.FindStringSubmatch(text)
	_, stat, hasStatus := strings.Cut(text, "stat=")
	if to == nil || !hasStatus {
		return nil
	}
	delivery := LogRecipient{Deferred: strings.HasPrefix(stat, "Deferred") || strings.HasPrefix(stat, "queued")}
	delivery.Failed = !delivery.Deferred && !strings.HasPrefix(stat, "Sent")
	delivery.Unroutable = delivery.Failed && strings.HasPrefix(stat, "User unknown") && fields["mailer"] == "local"
	if relay != nil && fields["mailer"] != "local" {
		delivery.Host = cmp.Or(strings.TrimSuffix(relay[1], "."), relay[2])
	}
	m := r.trackMessage(x[1])
	// ctladdr names the alias that led to this recipient, or else a local account that sent the message.
	if alias := fields["ctladdr"]; strings.Contains(alias, "@") && !strings.EqualFold(alias, m.Sender) {
		delivery.Original = alias
	}
	for recipient := range strings.SplitSeq(to[1], ",") {
		delivery.To = strings.Trim(recipient, "<>")
		if err := r.emitDelivery(line, m, delivery); err != nil {
			return err
		}
	}
	return nil
}
