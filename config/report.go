package config

import "quorumta/config/value"

// DSN configures delivery status notifications.
type DSN struct {
	WarnAfter    []value.Duration `yaml:"warn_after" default:"[4h]" doc:"Message ages at which the sender receives a delay warning. See [Bounces and delay warnings](delivery.md#bounces-and-delay-warnings)"`
	WarnIf       string           `yaml:"warn_if" type:"condition" default:"'!message.bulk'" zero:"unset" doc:"Selects the mail for which delay warnings are sent. Variables: ~client~, ~sender~, ~rcpt~, ~message~, ~header~, ~report~, ~error~, ~reply~"`
	Return       string           `yaml:"return" choices:"headers full" default:"headers" doc:"How much of the original message a bounce includes, unless the sender specified it with the RET parameter"`
	MaxBody      value.Size       `yaml:"max_body" default:"50KB" doc:"Largest message that a bounce includes in full. For larger messages, and those with lines over 998 bytes, only the headers are included"`
	Templates    string           `yaml:"templates" path:"directory" doc:"Directory that contains custom DSN templates"`
	Language     []value.Language `yaml:"language" doc:"Rules that select the language or template set of a DSN. The first matching rule applies"`
	CopyTo       Address          `yaml:"copy_to" show:"shown" doc:"Address that receives a copy of every bounce"`
	DoubleBounce string           `yaml:"double_bounce" type:"keyword" choices:"postmaster alert discard freeze" default:"postmaster" doc:"Action for undeliverable mail with the null sender: send it to the ~postmaster~, ~discard~ it, or ~freeze~ (hold) it. ~alert~ is like ~postmaster~, but leaves dead letters to the alert channels, if there are any"`
	ReturnEdited bool             `yaml:"return_edited" doc:"Returns the message with the header changes that apply to all transports: those of policy rules, filters, ~header_edits~ and ~rewrites~. Otherwise it is returned as it was received"`
	Suppress     []value.Suppress `yaml:"suppress" doc:"Rules that prevent DSNs from being sent, for example to avoid backscatter"`
}
