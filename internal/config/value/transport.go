package value

// LMTP holds the settings of an LMTP transport.
type LMTP struct {
	// Socket is the server's Unix socket. If empty, the router's hosts are used.
	Socket string `yaml:"socket"`
	// Verify lets recipient verification query the server at Socket. A router's hosts are always queried.
	Verify bool `yaml:"verify"`
}

// Maildir holds the settings of a Maildir transport.
type Maildir struct {
	// Path is an expression for a recipient's Maildir; "" for the file that an
	// alias names.
	Path string `yaml:"path"`
	// User owns the mailboxes, as "user" or "user:group"; "" for the node's own.
	User string `yaml:"user"`
	// Quota and QuotaMessages limit each mailbox; 0 means unlimited.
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
	// Command holds templates for the program's path and arguments. If empty, the alias gives the command.
	Command []string `yaml:"command"`
	// User runs the command, as "user" or "user:group"; "" means the node's user.
	User string `yaml:"user"`
	// Account is an alternative to User: an expression that returns the account.
	Account string `yaml:"account"`
	// Timeout is how long it may run; 0 means 1 h.
	Timeout Duration `yaml:"timeout"`
	// Output is how much of the command's output is recorded; 0 means 4 KB.
	Output Size `yaml:"output"`
	// Temporary lists the exit statuses that are temporary failures; nil means 71 to 75.
	Temporary []int `yaml:"temporary"`
	// Processes is the maximum number of concurrent commands; 0 means 10.
	Processes int `yaml:"processes"`
	// Environment holds additional variables, whose values are templates.
	Environment map[string]string `yaml:"environment"`
	// FromLine prepends a "From sender date" line. If nil, only commands given in aliases get one.
	FromLine *bool `yaml:"from_line"`
	// AllowDash allows an argument taken from an address to start with a dash.
	AllowDash bool `yaml:"allow_dash"`
	// AllowSetUID allows the command to gain privileges through setuid programs.
	AllowSetUID bool `yaml:"allow_setuid"`
}

// HTTP holds the settings of a transport that posts messages to a URL.
type HTTP struct {
	// URL is a template for the URL to which messages are posted.
	URL string `yaml:"url"`
	// Headers holds additional HTTP headers, whose values are templates.
	Headers map[string]string `yaml:"headers"`
	// Timeout applies separately to connecting, TLS and the response; 0 means 30 s.
	Timeout Duration `yaml:"timeout"`
	// CA is a file of CA certificates to trust instead of the system's.
	CA string `yaml:"ca"`
}

// Discard selects the transport that discards messages.
type Discard struct{}
