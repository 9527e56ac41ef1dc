package smtp

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// delayedRejection is a rejection of MAIL that is sent in reply to each RCPT instead, so that the rejection log has the
// recipients. Postfix does the same (smtpd_delay_reject). The session has no transaction meanwhile, so no rule, lookup
// or filter sees these recipients, and all of them get the same reply.
type delayedRejection struct {
	reply *gosmtp.SMTPError
	// record describes the rejection as of MAIL.
	record Rejection
	// recipients counts the RCPT commands that have got the reply.
	recipients int
}

// delayRejection returns the delayed form of err, the rejection of MAIL, or nil if it must be sent at once.
func delayRejection(s *session, from string, size int64, err error) *delayedRejection {
	rejected, byPolicy := errors.AsType[*rejection](err)
	switch {
	case !byPolicy:
		return nil
	case s.state.app != nil: // the API has named its recipients already
		return nil
	case rejected.reason == "rate" && throttlesAddress(s.endpoint.policy().Rates, s.state.rejectedBy):
		return nil
	case rejected.EnhancedCode == gosmtp.EnhancedCode{5, 3, 4}: // after RCPT, clients may take 552 for 452 (RFC 5321, section 4.5.3.1.10)
		return nil
	}
	reply := wire.Rejection{Stage: stageMail, Address: cmp.Or(from, "<>"), Reply: wire.FormatError(rejected.SMTPError), Size: size}
	record := s.endpoint.registerRejection(s.conn, reply)
	// The number lets a replay count the message once.
	record.Inputs = record.Inputs.WithUnlimited(inputTransactionNumber, strconv.FormatUint(s.endpoint.transactions.Add(1), 36))
	return &delayedRejection{reply: rejected.SMTPError, record: record}
}

// throttlesAddress reports whether the named rate limit is kept per client IP address. Such a limit is about the host, not
// the mail, and Postfix too applies it at MAIL (smtpd_client_message_rate_limit).
func throttlesAddress(table *rules.RateTable, name string) bool {
	return table != nil && slices.ContainsFunc(table.Rates, func(r rules.Rate) bool {
		return r.Name == name && slices.Contains([]string{"${client.ip}", "${string(client.ip)}"}, r.Key.String())
	})
}

// rejectRecipient returns the reply to a RCPT command.
func (d *delayedRejection) rejectRecipient() error {
	d.recipients++
	if d.recipients > 1 {
		return wire.RepeatedError{SMTPError: d.reply}
	}
	return d.reply
}

// recordFor returns the record of a reply that rejectRecipient has returned. It returns false for any other reply, or if d
// is nil.
func (d *delayedRejection) recordFor(rejected wire.Rejection) (Rejection, bool) {
	if d == nil || rejected.Stage != stageRcpt || rejected.Reply != wire.FormatError(d.reply) {
		return Rejection{}, false
	}
	r := d.record
	r.Stage = stageRcpt
	r.To = []string{rejected.Address}
	r.Repeated = d.recipients > 1
	return r, true
}
