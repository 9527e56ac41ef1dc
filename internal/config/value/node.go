package value

// Pair is the top-level tls section: the listeners' default certificate and related settings.
type Pair struct {
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
	// Clients is a file of CA certificates that verify client certificates. If empty, none are requested.
	Clients string `yaml:"clients"`
	// ACME holds the addresses on which this node answers ACME challenges.
	ACME Challenges `yaml:"acme"`
}

// Admin configures the endpoints for commands and monitoring.
type Admin struct {
	Socket string `yaml:"socket"`
	Listen string `yaml:"listen"`
	// Metrics is the address that serves /metrics, /healthz and /readyz over plain HTTP.
	Metrics string `yaml:"metrics"`
	// Queue is a Unix socket that lets every local user list the queue with mailq.
	Queue string `yaml:"queue"`
}

// Retention configures retention times and the reserve of free disk space.
type Retention struct {
	History Duration `yaml:"history"`
	// Content is how long content is retained for resending after a message leaves the queue. Refused is how
	// long records of rejected mail are retained.
	Content  Duration `yaml:"content"`
	Refused  Duration `yaml:"refused"`
	FreeDisk Size     `yaml:"free_disk"`
}

// Log configures the log format, destination and level.
type Log struct {
	// Format is json, text, exim or postfix.
	Format string `yaml:"format"`
	// To is the log destination, in the syntax of package logsink; "" is standard error.
	To string `yaml:"to"`
	// Level is debug, info, warn or error.
	Level string `yaml:"level"`
}
