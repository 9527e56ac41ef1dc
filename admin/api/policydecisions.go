package api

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
