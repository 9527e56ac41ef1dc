package value

import "slices"

// Rule is one rule of a policy stage. The first matching rule with a verdict decides. A matching rule without
// one applies its effects, and evaluation continues.
type Rule struct {
	Name          string            `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Name of the rule, shown in events and traces"`
	If            string            `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Condition under which the rule applies. Variables: ~client~, ~sender~, ~rcpt~, ~message~"`
	Action        string            `yaml:"do" type:"keyword" unset:"continue with the next rule" show:"shown" preview:"evaluated" doc:"Action of the rule: ~accept~, ~reject~, ~defer~, ~discard~ or ~hold~"`
	Verdict       string            `yaml:"verdict" type:"expression" preview:"evaluated" doc:"Alternative to ~do~. Returns the action in Postfix access(5) syntax, such as ~REJECT text~, usually from a lookup table"`
	Final         *bool             `yaml:"final" default:"true" zero:"unset" preview:"evaluated" doc:"If ~false~, mail that this rule accepts or holds must also be accepted by a later rule"`
	Reply         Reply             `yaml:"reply" type:"template" unset:"depends on ~do~" show:"expression" doc:"SMTP reply sent when the rule rejects or defers, such as ~550 5.7.1 Access denied~"`
	Greylist      Duration          `yaml:"greylist" max:"12h" doc:"Defers mail for this long when its combination of client, sender and recipient is new. See [Greylisting](policy.md#greylisting)" hint:"5m is a typical value"`
	Set           map[string]string `yaml:"set" type:"template" preview:"evaluated" doc:"Sets the variable ~vars.NAME~ for later rules, routers and transports"`
	Delay         string            `yaml:"delay" type:"template" show:"result" doc:"Delays the SMTP reply by this duration, such as ~5s~. The maximum is ~1m~"`
	HeadersAdd    []string          `yaml:"headers_add" type:"list of templates" preview:"evaluated" doc:"Headers to add, such as ~\"X-Client: ${client.ip}\"~. An entry can also be an expression that returns a header"`
	HeadersRemove []string          `yaml:"headers_remove" type:"list of names" show:"shown" preview:"evaluated" doc:"Headers to remove: a name, a prefix such as ~X-*~, or a regular expression such as ~\"/^Received:.*inside/\"~"`
	Redirect      string            `yaml:"redirect" type:"template" show:"result" preview:"evaluated" doc:"Addresses that receive the message instead of the recipient. Allowed only in ~policy.content~"`
	Copy          string            `yaml:"copy" type:"template" show:"result" preview:"evaluated" doc:"Addresses that receive a blind copy of the message. Allowed only in ~policy.content~"`
	Journal       string            `yaml:"journal" type:"template" show:"result" preview:"evaluated" doc:"Archive addresses that receive a [journal report](policy.md#journaling) for the message"`
	Application   string            `yaml:"application" type:"template" show:"result" preview:"evaluated" doc:"Name of the [application](policy.md#applications) that the message belongs to. The first name assigned applies, and an empty result assigns none. Names are stored from format version 11"`
	DryRun        bool              `yaml:"dry_run" preview:"evaluated" doc:"Logs what the rule would do without applying it"`
	OnError       string            `yaml:"on_error" choices:"defer skip" default:"defer" zero:"unset" preview:"evaluated" doc:"Action if the condition cannot be evaluated: ~defer~ replies 451, and ~skip~ continues with the next rule"`
}

// VariableNames returns the sorted names of the variables that the rule sets.
func (r *Rule) VariableNames() []string {
	var names []string
	for name := range r.Set {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
