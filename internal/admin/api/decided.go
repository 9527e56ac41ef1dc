package api

import "quorumta/mail"

// Decided is what became of a message when it came: which rules have decided, and how
// its header was changed, "-Name" for a field that was taken out, and "+Name: value" for
// one that was put in.
type Decided struct {
	Rules  []string `json:"rules,omitempty"`
	Header []string `json:"header,omitempty"`
	// Treatments are what rules have said of single recipients.
	Treatments []Treatment `json:"treatments,omitempty"`
	// ResentOf is the message that an operator has sent again as this one. The event says by whom.
	ResentOf mail.MessageID `json:"resent_of,omitempty"`
}

// Treatment is what a rule has said of recipients when the message came.
type Treatment struct {
	// To are the recipients, in the history; none: all.
	To   []string `json:"to,omitempty"`
	Rule string   `json:"rule,omitempty"`
	// Vars are the variables that were set, by name.
	Vars          map[string]string `json:"vars,omitempty"`
	HeadersAdd    []string          `json:"headers_add,omitempty"`
	HeadersRemove []string          `json:"headers_remove,omitempty"`
	// Hold: an operator decides.
	Hold bool `json:"hold,omitempty"`
}
