package value

// Site is a rule that sets limits for destinations. The first matching rule applies, and zero means no limit.
type Site struct {
	Name                  string      `yaml:"name" type:"name" required:"true" show:"shown" doc:"Unique name of the site rule"`
	If                    string      `yaml:"if" type:"condition" unset:"always" doc:"Selects the destinations that this rule applies to. Variables: ~site~, ~router~, ~rcpt.domain~"`
	Per                   string      `yaml:"per" choices:"site address" default:"site" zero:"unset" doc:"Whether the limits apply to each destination (~site~) or to each source IP address across all destinations (~address~)"`
	Connections           int         `yaml:"connections" unset:"unlimited" min:"1" subject:"this limit" zero:"unset" doc:"Maximum number of concurrent connections to the destination from the whole cluster"`
	PerNode               int         `yaml:"per_node" unset:"unlimited" min:"1" subject:"this limit" zero:"unset" doc:"Maximum number of concurrent connections to the destination from each node"`
	MessagesPerMinute     int         `yaml:"messages_per_minute" unset:"unlimited" min:"1" subject:"this limit" zero:"unset" doc:"Maximum number of messages per minute to the destination from the whole cluster"`
	MessagesPerHour       int         `yaml:"messages_per_hour" unset:"unlimited" min:"1" subject:"this limit" zero:"unset" doc:"Maximum number of messages per hour to the destination from the whole cluster"`
	RecipientsPerMinute   int         `yaml:"recipients_per_minute" unset:"unlimited" min:"1" subject:"this limit" zero:"unset" doc:"Maximum number of recipients per minute at the destination from the whole cluster"`
	MessagesPerConnection int         `yaml:"messages_per_connection" unset:"unlimited" min:"1" subject:"this limit" zero:"unset" doc:"Maximum number of messages sent over one connection to the destination"`
	RecipientsPerMessage  int         `yaml:"recipients_per_message" unset:"unlimited" min:"1" subject:"this limit" zero:"unset" doc:"Maximum number of recipients per SMTP transaction with the destination"`
	Replies               []SiteReply `yaml:"replies" doc:"Rules that throttle delivery when the destination sends a matching 4xx or 5xx reply. See [Adaptive throttling](delivery.md#adaptive-throttling)"`
}

// SiteReply is a temporary action that is triggered by matching negative replies. The first match applies.
type SiteReply struct {
	Match  string   `yaml:"match" type:"regular expression" required:"true" show:"shown" doc:"Pattern matched against the SMTP reply, joined into one line"`
	Action string   `yaml:"do" type:"keyword" required:"true" show:"shown" doc:"Action: ~suspend~ (pause delivery), ~connections~ (limit connections), ~slow~ (reduce all limits) or ~pool~ (switch the source address pool)"`
	To     int      `yaml:"to" unset:"required with ~do: connections~" doc:"Maximum number of concurrent connections while the action is in effect"`
	Pool   string   `yaml:"pool" type:"name" unset:"required with ~do: pool~" show:"shown" doc:"Source address pool from ~pools~ to use while the action is in effect"`
	Factor float64  `yaml:"factor" unset:"required with ~do: slow~" doc:"Factor between 0 and 1 by which the destination's rate and connection limits are multiplied"`
	For    Duration `yaml:"for" required:"true" doc:"How long the action stays in effect" hint:"add the duration of the action, such as \"for: 30m\""`
}
