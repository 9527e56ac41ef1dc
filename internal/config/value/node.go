package value

// Pair is the top-level tls section: the listeners' default certificate and related settings.
type Pair struct {
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
	// Clients is a file of those whose certificates make clients known; "" has none
	// asked for.
	Clients string `yaml:"clients"`
	// ACME is where this node answers the CA that signs others.
	ACME Challenges `yaml:"acme"`
}

// Admin configures the endpoints for commands and monitoring.
type Admin struct {
	Socket string `yaml:"socket"`
	Listen string `yaml:"listen"`
	// Metrics serves /metrics, /healthz and /readyz in the clear.
	Metrics string `yaml:"metrics"`
	// Queue is a Unix socket at which every account may ask what waits, as mailq does.
	Queue string `yaml:"queue"`
}

// Keep configures retention times and the reserve of free disk space.
type Keep struct {
	History Duration `yaml:"history"`
	// Content is for how long ended messages can be sent again, Refused for how long refusals are found.
	Content  Duration `yaml:"content"`
	Refused  Duration `yaml:"refused"`
	FreeDisk Size     `yaml:"free_disk"`
}

// Log configures the log format, destination and level.
type Log struct {
	// Format is json, text, exim or postfix.
	Format string `yaml:"format"`
	// To is an outlet as package outlet names them; "" is standard error.
	To string `yaml:"to"`
	// Level is debug, info, warn or error.
	Level string `yaml:"level"`
}
