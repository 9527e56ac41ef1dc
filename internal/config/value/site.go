package value

// Site is a rule that sets limits for destinations. The first matching rule applies, and zero means no limit.
type Site struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// Per applies the limits to each destination (site) or each source IP (address).
	Per string `yaml:"per"`
	// Connections limits concurrent connections cluster-wide, and PerNode per node.
	Connections int `yaml:"connections"`
	PerNode     int `yaml:"per_node"`
	// The rate limits are cluster-wide.
	MessagesPerMinute   int `yaml:"messages_per_minute"`
	MessagesPerHour     int `yaml:"messages_per_hour"`
	RecipientsPerMinute int `yaml:"recipients_per_minute"`
	// MessagesPerConnection and RecipientsPerMessage are maximums.
	MessagesPerConnection int `yaml:"messages_per_connection"`
	RecipientsPerMessage  int `yaml:"recipients_per_message"`
	// Replies holds the rules that throttle delivery after matching replies.
	Replies []SiteReply `yaml:"replies"`
}

// SiteReply is a temporary action that is triggered by matching negative replies. The first match applies.
type SiteReply struct {
	// Match is a regular expression for a reply such as "421 4.7.0 Too many connections".
	Match string `yaml:"match"`
	// Do is suspend, connections (no more than To), slow (by Factor) or pool (mail
	// leaves from Pool instead).
	Do     string   `yaml:"do"`
	To     int      `yaml:"to"`
	Pool   string   `yaml:"pool"`
	Factor float64  `yaml:"factor"`
	For    Duration `yaml:"for"`
}
