package value

import "slices"

// Rule is one rule of a policy stage. The first matching rule with a verdict decides. A matching rule without
// one applies its effects, and evaluation continues.
type Rule struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// Do is one of verdicts; "" leaves it to Verdict, an expression for what a table says,
	// or to later rules.
	Do      string `yaml:"do"`
	Verdict string `yaml:"verdict"`
	// Final false: what the rule takes later rules have to accept.
	Final *bool `yaml:"final"`
	// Reply is what the client is told: "550 5.7.1 text", in which ${expression} stands for
	// a text; "" for the verdict's own.
	Reply Reply `yaml:"reply"`
	// Greylist is how long mail has to wait that is new; 0: none has.
	Greylist Duration `yaml:"greylist"`
	// Set are variables with their texts, Delay how long the reply waits: all may have
	// ${expression}s.
	Set   map[string]string `yaml:"set"`
	Delay string            `yaml:"delay"`
	// HeadersAdd are fields, or expressions for one; HeadersRemove are names, and patterns
	// between slashes.
	HeadersAdd    []string `yaml:"headers_add"`
	HeadersRemove []string `yaml:"headers_remove"`
	// Redirect is who gets the mail in the recipient's place, Copy who gets it beside:
	// addresses, with ${expression}s. They are for rules of content.
	Redirect string `yaml:"redirect"`
	Copy     string `yaml:"copy"`
	// Journal are archives that get a journal report: addresses, with ${expression}s.
	Journal string `yaml:"journal"`
	// DryRun only notes what the rule would do.
	DryRun bool `yaml:"dry_run"`
	// OnError is defer, or skip: the rule does not hold where nobody can tell.
	OnError string `yaml:"on_error"`
}

// Names returns the sorted names of the variables that the rule sets.
func (r *Rule) Names() []string {
	var names []string
	for name := range r.Set {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
