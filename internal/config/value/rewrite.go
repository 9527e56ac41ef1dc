package value

// Rewrite is an address rewriting rule.
type Rewrite struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// To is an expression for the new address; "" leaves the old one.
	To string `yaml:"to"`
	// In lists the addresses to rewrite, from Places; empty means headers and envelope.
	In []string `yaml:"in"`
	// Whole replaces the display name as well as the address.
	Whole bool `yaml:"whole"`
	// Repeat applies the rule again to its own result.
	Repeat bool `yaml:"repeat"`
	// Stop skips later rules if this one matches.
	Stop bool `yaml:"stop"`
	// Transports restricts the rule to mail delivered by these transports. If empty, the rule applies on
	// receipt.
	Transports []string `yaml:"transports"`
}

// Places returns the valid values of Rewrite.In.
func (Rewrite) Places() []string {
	return []string{
		"from", "sender", "reply_to", "to", "cc", "bcc", "headers", "envelope_from", "envelope_to", "envelope", "smtp",
	}
}
