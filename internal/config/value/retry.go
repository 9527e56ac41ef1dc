package value

// Freeze configures messages that the relay freezes automatically, using Exim's option names. It does not
// affect messages held by an operator.
type Freeze struct {
	// AutoThaw is the delay after which a frozen message is retried, unless it has the null sender; 0 means
	// never.
	AutoThaw Duration `yaml:"auto_thaw"`
	// TimeoutFrozenAfter is the age at which a frozen message expires; 0 means never.
	TimeoutFrozenAfter Duration `yaml:"timeout_frozen_after"`
	// IgnoreBounceErrorsAfter is the age after which an undeliverable message with the null sender is
	// discarded instead of frozen.
	IgnoreBounceErrorsAfter Duration `yaml:"ignore_bounce_errors_after"`
}

// Language is a rule that selects the language of a DSN.
type Language struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// Use is a subdirectory of dsn.templates or a built-in language.
	Use string `yaml:"use"`
}

// Suppress is a rule that suppresses matching DSNs.
type Suppress struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
}

// Retry is a retry schedule for matching recipients and errors.
type Retry struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// Errors lists the error names that the rule applies to, including Exim's; empty means all.
	Errors []string `yaml:"errors"`
	// Steps are written like "F 2h 15m". An empty list makes the first failure final.
	Steps []string `yaml:"steps"`
	// WarnAfter replaces dsn.warn_after for the recipients of the rule.
	WarnAfter []Duration `yaml:"warn_after"`
}

// RetryLimits holds the limits that apply to all retry rules.
type RetryLimits struct {
	// Interval is the maximum time between two attempts.
	Interval Duration `yaml:"interval"`
	// Retention is how long the failure history of a host or address is retained after its last update.
	Retention Duration `yaml:"remember"`
	// PerSender tracks a recipient's failures separately for each sender.
	PerSender bool `yaml:"per_sender"`
	// DelayAfterCutoff tries only one message per interval at a host that has failed for its whole retry
	// schedule. If false, every message is tried once.
	DelayAfterCutoff bool `yaml:"delay_after_cutoff"`
}
