package applications

import (
	"net/netip"
	"time"

	"quorumta/mail"
)

// Entry is a declared application.
type Entry struct {
	Name string
	// Networks and NamedNetworks hold its clients. The latter are entries of nets that are not a fixed list of networks.
	Networks      []netip.Prefix
	NamedNetworks []string
	// Users lists its logins and system accounts.
	Users []string
	// OnlyFrom is nil if its logins work from anywhere.
	OnlyFrom *Networks
	// Senders is nil if any sender is allowed.
	Senders *Senders
	// RecipientDomains is nil if any recipient is allowed.
	RecipientDomains mail.Destinations
	// Contacts receive the alerts about the application.
	Contacts []mail.Address
	// Messages and Recipients are its rate limits, or nil.
	Messages, Recipients *Limit
	// MaxMessageBytes is 0 if only the listener's limit applies.
	MaxMessageBytes int64
	// Router replaces the catch-all router, unless it is "".
	Router string
	// Sandbox is nil if its mail goes to the real recipients.
	Sandbox *Sandbox
}

// RuleName returns the name under which the entry appears as a rule and as a rate limit. Name is the key of its counters.
func (e *Entry) RuleName() string { return "application:" + e.Name }

// Limit allows Max units per Window. A negative Max is unlimited.
type Limit struct {
	Max    int64
	Window time.Duration
}

// Sandbox says where mail goes instead of to its recipients.
type Sandbox struct {
	// Application is the name of the entry that has the sandbox.
	Application string
	// To is the null address if the mail is dropped.
	To mail.Address
	// Except lists the recipients that receive their mail as usual, as mail.Destinations.
	Except []string
}
