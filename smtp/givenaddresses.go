package smtp

import (
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// GivenAddresses are the addresses of an accepted message before any rewrite.
type GivenAddresses struct {
	Sender     mail.Address
	Recipients []mail.Address
	// Authors holds the addresses in From, if they were recorded. The null address stands for one that is malformed.
	Authors []mail.Address
}

// GivenAddressesOf returns the addresses that the client of a message gave.
func GivenAddressesOf(a *event.Accepted) (given GivenAddresses) {
	m := &RecordedMail{From: a.Envelope.From.String(), Inputs: policy.RecordedInput(a.Inputs)}
	for i := range a.Envelope.Recipients {
		m.To = append(m.To, a.Envelope.Recipients[i].Address.String())
	}
	given.Sender, _ = mail.ParseAddress(m.Sender()) // we formatted it
	for _, text := range m.givenRecipients() {
		if to, err := mail.ParseAddress(text); err == nil {
			given.Recipients = append(given.Recipients, to)
		}
	}
	reader := Replayer{mail: m, Past: &policy.Replay{Recorded: m.Inputs}}
	if h, err := reader.fromHeader(); err == nil {
		given.Authors = fromAddresses(h)
	}
	return given
}
