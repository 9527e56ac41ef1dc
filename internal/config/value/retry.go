package value

// Freeze configures messages that the relay freezes automatically, using Exim's option names. It does not
// affect messages held by an operator.
type Freeze struct {
	// AutoThaw is after what time one with a sender is tried again; 0: never.
	AutoThaw Duration `yaml:"auto_thaw"`
	// TimeoutFrozenAfter is at what age a frozen one ends; 0: never.
	TimeoutFrozenAfter Duration `yaml:"timeout_frozen_after"`
	// IgnoreBounceErrorsAfter is from what age on a message without a sender is
	// not frozen any more when it fails, but discarded.
	IgnoreBounceErrorsAfter Duration `yaml:"ignore_bounce_errors_after"`
}

// Language is a rule that selects the language of a DSN.
type Language struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// Use is a directory of Templates, or a language that the program knows.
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
	// Errors are Exim's names and ours; none means all.
	Errors []string `yaml:"errors"`
	// Steps are as "F 2h 15m"; an empty list makes the first failure final.
	Steps []string `yaml:"steps"`
	// WarnAfter replaces dsn.warn_after for the recipients of the rule.
	WarnAfter []Duration `yaml:"warn_after"`
}

// RetryLimits holds the limits that apply to all retry rules.
type RetryLimits struct {
	// Interval is the longest between two attempts.
	Interval Duration `yaml:"interval"`
	// Remember is after what time without news the failures of a host or an
	// address are forgotten.
	Remember Duration `yaml:"remember"`
	// PerSender counts failures of an address for each sender apart.
	PerSender bool `yaml:"per_sender"`
	// DelayAfterCutoff has one message in each interval try hosts that have
	// failed for the rule's whole time; without it each is tried once.
	DelayAfterCutoff bool `yaml:"delay_after_cutoff"`
}
