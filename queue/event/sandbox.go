package event

import (
	"strings"

	"quorumta/mail"
	"quorumta/queue/codec"
)

// SandboxStep takes the place of a router's name if a sandbox has replaced or dropped a recipient.
const SandboxStep = "(sandbox)"

// Sandbox restricts who may receive a message. It is stored with the message, so that it outlasts the application's
// entry in the configuration. The zero value is no sandbox.
type Sandbox struct {
	// Application is the name of the entry that has the sandbox. It is never "".
	Application string `json:"Application"`
	// To receives the mail of all other recipients. If it is null, that mail is dropped.
	To mail.Address `json:"To"`
	// Except lists the recipients that receive mail as usual, as mail.Destinations.
	Except []string `json:"Except"`
}

// IsZero reports whether s is no sandbox.
func (s Sandbox) IsZero() bool { return s.Application == "" }

// IsMailbox reports whether a is the address To.
func (s *Sandbox) IsMailbox(a mail.Address) bool {
	return !s.To.IsNull() && strings.EqualFold(a.Local, s.To.Local) && mail.Fold(a.Domain) == mail.Fold(s.To.Domain)
}

// Allows reports whether a may receive mail: it is To, or in Except.
func (s *Sandbox) Allows(a mail.Address) bool {
	return s.IsMailbox(a) || mail.Destinations(s.Except).Contains(a)
}

// SharesMailboxDomain reports whether a is in the domain of To.
func (s *Sandbox) SharesMailboxDomain(a mail.Address) bool {
	return !s.To.IsNull() && !a.HasEmbeddedDestination() && mail.Fold(a.Domain) == mail.Fold(s.To.Domain)
}

// describeSandbox encodes or decodes a Sandbox.
func describeSandbox(f *codec.Fields, s *Sandbox) {
	codec.String(f, 1, &s.Application)
	codec.Message(f, 2, &s.To, describeAddress)
	codec.Strings(f, 3, &s.Except)
}
