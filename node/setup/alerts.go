package setup

import (
	"fmt"

	"quorumta/mail"
)

// webhookFile is the file in a node's directory that holds the URL of the alert webhook.
const webhookFile = "alert-webhook.url"

// alertChannels returns the entries of alerts.channels.
func (p Plan) alertChannels() (entries []string) {
	if p.Postmaster != "" {
		entries = append(entries, "{name: postmaster, mail: "+p.alertMail()+"}")
	}
	if p.AlertWebhookURL != "" {
		entries = append(entries, fmt.Sprintf("{name: webhook, webhook: {url_file: %s, format: %s}}", webhookFile, p.AlertWebhookFormat))
	}
	return entries
}

// alertMail returns the settings of the channel that mails alerts to the postmaster.
func (p Plan) alertMail() string {
	if p.Login != nil { // many providers accept only the login as the sender
		if user, err := mail.ParseAddress(p.Login.User); err == nil && user.Domain != "" {
			return fmt.Sprintf("{to: [%q], from: %q}", p.Postmaster, p.Login.User)
		}
	}
	return fmt.Sprintf("{to: [%q]}", p.Postmaster)
}
