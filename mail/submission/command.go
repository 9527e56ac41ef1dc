package submission

import (
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
)

// The private EHLO keyword with which a listener configures the sendmail command, and its parameters.
const (
	CommandKeyword  = "XSENDMAIL"
	RemoveArguments = "REMOVEARGS"
	FullName        = "FULLNAME"
	OwnSender       = "OWNSENDER"
)

// CommandSettings configures how mail from local accounts is treated. The zero value changes nothing.
type CommandSettings struct {
	// RemoveArguments makes "sendmail -t" remove its arguments from the recipients.
	RemoveArguments bool
	// Trusted lists the accounts to which the remaining settings do not apply.
	Trusted []string
	// FullName puts the account's full name in a generated From field, regardless of the envelope sender.
	FullName bool
	// OwnSender replaces any sender but the null sender with the account's address.
	OwnSender bool
	// RemoveSender removes QualifySender fields. AddSender also adds one if the account is not the author.
	RemoveSender, AddSender bool
	// QueueFiles allows QueueFileCommand. Only ForAccount sets it.
	QueueFiles bool
}

// ForAccount returns the settings that apply to a local account. account is "" for other clients.
func (c *CommandSettings) ForAccount(account string) CommandSettings {
	settings := *c
	switch {
	case account == "":
		return CommandSettings{}
	case slices.Contains(c.Trusted, account):
		settings = CommandSettings{RemoveArguments: c.RemoveArguments}
	}
	settings.QueueFiles = account == "root"
	return settings
}

// Extension returns the EHLO line for the settings that the sendmail command applies, or "" if there are none.
func (c CommandSettings) Extension() string {
	var parameters string
	if c.RemoveArguments {
		parameters += " " + RemoveArguments
	}
	if c.FullName {
		parameters += " " + FullName
	}
	if c.OwnSender {
		parameters += " " + OwnSender
	}
	if c.QueueFiles {
		parameters += " " + QueueFileCommand
	}
	if parameters == "" {
		return ""
	}
	return CommandKeyword + parameters
}

// AdjustSenderField removes or replaces the Sender field in the completed header h, which it modifies. It adds
// accountAddress as the sender unless that is the only author. In a resent message, Resent-Sender takes its place.
func (c CommandSettings) AdjustSenderField(h header.Header, accountAddress mail.Address) header.Header {
	if !c.RemoveSender && !c.AddSender {
		return h
	}
	prefix := ""
	if h.Get("Resent-From") != "" {
		prefix = "Resent-"
	}
	h = slices.DeleteFunc(h, func(f header.Field) bool { return f.Is(prefix + "Sender") })
	if !c.AddSender {
		return h
	}
	from := h.All(prefix + "From")
	if len(from) == 1 {
		value := from[0].Value()
		if authors := header.Mailboxes(value); len(authors) == 1 && strings.EqualFold(authors[0].Address(value), accountAddress.String()) {
			return h
		}
	}
	return insertFields(h, prefix, []header.Field{header.NewField(prefix+"Sender", accountAddress.String())})
}
