package rewrite

import (
	"quorumta/mail"
	"quorumta/policy"
)

// Change is a rule's change to an envelope address.
type Change struct {
	Rule string
	// IsSender is set if the address is the sender, and not the recipient.
	IsSender      bool
	Before, After mail.Address
}

// RewriteEnvelope changes f.Sender and f.Rcpt as an SMTP session with one recipient does before it accepts a message,
// and in the same order. keepRcpt exempts the recipient, as for postmaster. utf8 and the error are as for Rewrite.
func (rules Rules) RewriteEnvelope(f *policy.Input, keepRcpt, utf8 bool) (changes []Change, err error) {
	for _, stage := range []struct {
		in         Place
		sender     bool
		recipients int
	}{{SMTP, true, 0}, {SMTP, false, 0}, {EnvelopeTo, false, 0}, {EnvelopeFrom, true, 1}} {
		address := &f.Rcpt
		if stage.sender {
			address = &f.Sender
		} else if keepRcpt {
			continue
		}
		session := *f
		session.Rcpt = mail.Address{}
		session.Recipients = stage.recipients
		steps, err := rules.Rewrite(&session, *address, stage.in, utf8)
		if err != nil {
			return changes, err
		}
		for _, step := range steps {
			if step.Address != *address {
				changes = append(changes, Change{step.Rule, stage.sender, *address, step.Address})
			}
			*address = step.Address
		}
	}
	return changes, nil
}
