package value

// LMTP holds the settings of an LMTP transport.
type LMTP struct {
	// Socket is the server's Unix socket; "" for the hosts of routers.
	Socket string `yaml:"socket"`
	// Verify has call-outs ask the server at Socket; those at hosts are asked in any case.
	Verify bool `yaml:"verify"`
}

// Maildir holds the settings of a Maildir transport.
type Maildir struct {
	// Path is an expression for a recipient's Maildir; "" for the file that an
	// alias names.
	Path string `yaml:"path"`
	// User owns the mailboxes, as "user" or "user:group"; "" for the node's own.
	User string `yaml:"user"`
	// Quota and QuotaMessages bound each mailbox; 0: no bound.
	Quota         Size `yaml:"quota"`
	QuotaMessages int  `yaml:"quota_messages"`
}

// Mbox holds the settings of an mbox transport.
type Mbox struct {
	// Path is an expression for a recipient's mailbox; "" for the file that an alias names.
	Path string `yaml:"path"`
	// User owns the mailboxes, as "user" or "user:group"; "": each belongs to the account that has
	// its name.
	User string `yaml:"user"`
}

// Pipe holds the settings of a transport that pipes messages to a command.
type Pipe struct {
	// Command is a program's path and its arguments, in which ${expression} stands
	// for a text; without it the command is the one that an alias names.
	Command []string `yaml:"command"`
	// User is who runs it, as "user" or "user:group"; "" for the node's own.
	User string `yaml:"user"`
	// Account is an expression for the account that runs it, in the place of User.
	Account string `yaml:"account"`
	// Timeout is how long it may run; 0 means 1 h.
	Timeout Duration `yaml:"timeout"`
	// Output is how much of what it prints is kept; 0 means 4 KB.
	Output Size `yaml:"output"`
	// Temporary are exit statuses that mean later; nil for those of sysexits.h.
	Temporary []int `yaml:"temporary"`
	// Processes is how many run at once; 0 means 10.
	Processes int `yaml:"processes"`
	// Environment is set for the command; values as in Command.
	Environment map[string]string `yaml:"environment"`
	// FromLine has the message begin with "From sender date"; nil: for commands that
	// an alias names.
	FromLine *bool `yaml:"from_line"`
	// AllowDash lets addresses begin an argument with a dash.
	AllowDash bool `yaml:"allow_dash"`
	// AllowSetUID lets the command gain rights by programs with that bit.
	AllowSetUID bool `yaml:"allow_setuid"`
}

// HTTP holds the settings of a transport that posts messages to a URL.
type HTTP struct {
	// URL is where messages are posted; ${expression} in it stands for a text.
	URL string `yaml:"url"`
	// Headers are fields beside the transport's own; values as in URL.
	Headers map[string]string `yaml:"headers"`
	// Timeout is for connecting, TLS and the answer; 0 means 30 s.
	Timeout Duration `yaml:"timeout"`
	// CA is a file of roots to be trusted in the place of the system's.
	CA string `yaml:"ca"`
}

// Discard selects the transport that discards messages.
type Discard struct{}
