package api

import "quorumta/mail"

// PolicyDecisions records the policy decisions made when a message was accepted: the rules that applied and the header
// changes, as "-Name" for a removed field and "+Name: value" for an added one.
type PolicyDecisions struct {
	Rules  []string `json:"rules,omitempty"`
	Header []string `json:"header,omitempty"`
	// PolicyActions are the policy actions for individual recipients.
	PolicyActions []PolicyAction `json:"treatments,omitempty"`
	// ResentOf is the original message if an operator resent it as this one. The event names the operator.
	ResentOf mail.MessageID `json:"resent_of,omitempty"`
}

// PolicyAction is a policy action that a rule applied to recipients when the message was accepted.
type PolicyAction struct {
	// To lists the affected recipients in a history event. Empty means all.
	To   []string `json:"to,omitempty"`
	Rule string   `json:"rule,omitempty"`
	// Vars are the variables that were set, by name.
	Vars          map[string]string `json:"vars,omitempty"`
	HeadersAdd    []string          `json:"headers_add,omitempty"`
	HeadersRemove []string          `json:"headers_remove,omitempty"`
	// Hold means that the recipients are held until an operator releases them.
	Hold bool `json:"hold,omitempty"`
}
