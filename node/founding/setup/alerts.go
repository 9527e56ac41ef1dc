package setup

import (
	"fmt"

	"quorumta/mail"
)

// alertMail returns the settings of the channel that mails alerts to the postmaster, or "" if there is none.
func (p Plan) alertMail() string {
	if p.Postmaster == "" {
		return ""
	}
	if p.Login != nil { // many providers accept only the login as the sender
		if user, err := mail.ParseAddress(p.Login.User); err == nil && user.Domain != "" {
			return fmt.Sprintf("{to: [%q], from: %q}", p.Postmaster, p.Login.User)
		}
	}
	return fmt.Sprintf("{to: [%q]}", p.Postmaster)
}
