package value

// Freeze configures messages that the relay freezes automatically, using Exim's option names. It does not
// affect messages held by an operator.
type Freeze struct {
	AutoThaw                Duration `yaml:"auto_thaw" unset:"never" doc:"Delay after which a frozen message (one that the relay itself put on hold) is retried, unless it has the null sender. See [Frozen messages](delivery.md#frozen-messages)"`
	TimeoutFrozenAfter      Duration `yaml:"timeout_frozen_after" unset:"never" doc:"Age at which a frozen message expires and leaves the queue"`
	IgnoreBounceErrorsAfter Duration `yaml:"ignore_bounce_errors_after" default:"70d" doc:"Age after which an undeliverable message with the null sender is discarded instead of frozen"`
}

// Language is a rule that selects the language of a DSN.
type Language struct {
	Name string `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Unique name of the language rule"`
	If   string `yaml:"if" type:"condition" unset:"always" doc:"Selects the DSNs that use this language. It has the same variables as ~dsn.warn_if~"`
	Use  string `yaml:"use" type:"name" required:"true" show:"shown" doc:"Templates to use: ~en~, ~de~ or the name of a subdirectory of ~dsn.templates~"`
}

// Suppress is a rule that suppresses matching DSNs.
type Suppress struct {
	Name string `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Unique name of the suppression rule"`
	If   string `yaml:"if" type:"condition" required:"true" missing:"this rule has no condition and would suppress every bounce" doc:"Selects the DSNs to suppress. It has the same variables as ~dsn.warn_if~" hint:"add an \"if\" condition that selects the DSNs to suppress"`
}

// Retry is a retry schedule for matching recipients and errors.
type Retry struct {
	Name      string     `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Unique name of the retry rule"`
	If        string     `yaml:"if" type:"condition" unset:"always" doc:"Selects the mail that uses this retry schedule. Variables: ~sender~, ~rcpt~"`
	Errors    []string   `yaml:"errors" type:"list of error names" unset:"all errors" show:"shown" doc:"[Delivery errors](reference.md#retry-error-names) that this rule applies to, such as ~rcpt_452~ or ~timeout~"`
	Steps     []string   `yaml:"steps" type:"list of steps" required:"present" missing:"the retry rule has no steps" show:"shown" doc:"Steps of the retry schedule. For example, ~F 2h 15m~ retries every 15 minutes for 2 hours. ~[]~ bounces after the first failure" hint:"add a schedule such as steps: [F 2h 15m, G 16h 1h 1.5, F 4d 6h], or steps: [] to bounce after the first failure"`
	WarnAfter []Duration `yaml:"warn_after" unset:"~dsn.warn_after~" doc:"Message ages at which the sender receives a delay warning, for mail that uses this rule"`
}

// RetryLimits holds the limits that apply to all retry rules.
type RetryLimits struct {
	Interval         Duration `yaml:"interval" default:"24h" min:"1m" max:"24h" doc:"Maximum interval between two delivery attempts, regardless of the retry schedule" hint:"this value is the upper limit for the intervals of all retry steps"`
	Retention        Duration `yaml:"remember" default:"7d" min:"1h" doc:"How long the failure history of a host or recipient is retained after its last update" hint:"choose a value that is longer than the longest retry interval"`
	PerSender        bool     `yaml:"per_sender" default:"true" doc:"Tracks a recipient's temporary failures separately for each sender"`
	PerMessage       bool     `yaml:"per_message" default:"true" doc:"Counts the retry time from each message's own first failure instead of that of its host or address. It overrides ~delay_after_cutoff~, so setting that key changes the default to ~false~"`
	DelayAfterCutoff bool     `yaml:"delay_after_cutoff" default:"true" doc:"After a host has been failing for its whole retry schedule, tries only one message per retry interval and bounces other new mail at once. If ~false~, every message is tried once"`
}
