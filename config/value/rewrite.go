package value

// Rewrite is an address rewriting rule.
type Rewrite struct {
	Name       string   `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Unique name of the rewrite rule"`
	If         string   `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the addresses to rewrite. Variables: ~address~, ~client~, ~sender~, ~message~"`
	To         string   `yaml:"to" type:"expression" unset:"required unless ~stop~ is set" show:"result" preview:"evaluated" doc:"Returns the new address, or an empty string to leave the address unchanged"`
	In         []string `yaml:"in" type:"list of keywords" default:"[headers, envelope]" zero:"unset" show:"shown" preview:"evaluated" doc:"Addresses to rewrite: ~from~, ~sender~, ~reply_to~, ~to~, ~cc~, ~bcc~ or all these ~headers~; [rarer ones](reference.md#rewrite-targets); ~envelope_from~, ~envelope_to~ or both as ~envelope~; ~smtp~ before the policy"`
	Whole      bool     `yaml:"whole" preview:"evaluated" doc:"Replaces the display name as well as the address with the result of ~to~"`
	Repeat     bool     `yaml:"repeat" preview:"evaluated" doc:"Applies the rule again to its own result, up to 10 times"`
	Stop       bool     `yaml:"stop" preview:"evaluated" doc:"Skips all later rewrite rules if this rule matches"`
	Transports []string `yaml:"transports" type:"list of transport names" unset:"all mail" show:"shown" preview:"evaluated" doc:"Applies the rule only to mail delivered by these transports, as it leaves. It changes the headers and the envelope sender, and the recipients only if ~in~ lists ~envelope_to~"`
}

// ValidLocations returns the valid values of Rewrite.In.
func (Rewrite) ValidLocations() []string {
	return []string{
		"from", "sender", "reply_to", "to", "cc", "bcc", "headers", "envelope_from", "envelope_to", "envelope", "smtp",
		"errors_to", "disposition_notification_to", "return_receipt_to", "mail_followup_to", "return_path", "apparently_to",
	}
}

// HeaderEdit changes the header fields that match regular expressions.
type HeaderEdit struct {
	Name       string   `yaml:"name" type:"name" required:"true" show:"shown" doc:"Unique name of the edit"`
	If         string   `yaml:"if" type:"condition" unset:"always" doc:"Selects the messages to edit. Variables: ~client~, ~sender~, ~message~"`
	Match      []string `yaml:"match" type:"list of patterns" required:"true" show:"shown" doc:"Regular expressions that the whole header, ~Name: value~, must all match, each as ~/expression/~, or as ~!/expression/~ if it must not match. Case is ignored, and ~.~ also matches a line break" hint:"set it to a list of patterns such as ['/^X-Internal-/']"`
	Action     string   `yaml:"do" choices:"remove replace prepend keep" default:"remove" doc:"Action for a matching header: ~remove~ it, ~replace~ it with ~text~, ~prepend~ ~text~ to it as a new header, or ~keep~ it from later edits"`
	Text       string   `yaml:"text" type:"text" unset:"required for ~replace~ and ~prepend~" show:"shown" doc:"The new header, as ~Name: value~. ~$1~ to ~$9~ are the groups of the first pattern, and ~$$~ is a dollar sign. If the result is not a header, nothing changes"`
	Transports []string `yaml:"transports" type:"list of transport names" unset:"all mail" show:"shown" doc:"Applies the edit only to mail delivered by these transports. Such edits run in a second pass, after the edits and ~rewrites~ for all mail"`
}

// VariableGroups returns the groups of policy variables that HeaderEdit.If may use.
func (HeaderEdit) VariableGroups() []string { return []string{"client", "sender", "message"} }
