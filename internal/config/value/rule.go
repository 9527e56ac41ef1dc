package value

import "slices"

// Rule is one rule of a policy stage. The first matching rule with a verdict decides. A matching rule without
// one applies its effects, and evaluation continues.
type Rule struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// Do is the rule's action. If empty, the expression Verdict or a later rule decides.
	Do      string `yaml:"do"`
	Verdict string `yaml:"verdict"`
	// Final, if false, requires a later rule to accept the mail too.
	Final *bool `yaml:"final"`
	// Reply is a template such as "550 5.7.1 text"; "" selects the action's default.
	Reply Reply `yaml:"reply"`
	// Greylist is how long mail with a new client, sender and recipient combination is deferred; 0 disables
	// it.
	Greylist Duration `yaml:"greylist"`
	// Set maps variable names to values, and Delay delays the reply. Both use templates.
	Set   map[string]string `yaml:"set"`
	Delay string            `yaml:"delay"`
	// HeadersAdd lists headers or expressions that return one. HeadersRemove lists names or /patterns/.
	HeadersAdd    []string `yaml:"headers_add"`
	HeadersRemove []string `yaml:"headers_remove"`
	// Redirect and Copy are templates for addresses that receive the mail instead of, or in addition to, the
	// recipient. Only content rules may use them.
	Redirect string `yaml:"redirect"`
	Copy     string `yaml:"copy"`
	// Journal is a template for the archive addresses that receive a journal report.
	Journal string `yaml:"journal"`
	// DryRun logs what the rule would do without applying it.
	DryRun bool `yaml:"dry_run"`
	// OnError is the action if the rule cannot be evaluated: defer or skip.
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
