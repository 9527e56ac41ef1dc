package value

// Pair is a certificate with its key, for listeners.
type Pair struct {
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
	// Clients is a file of those whose certificates make clients known; "" has none
	// asked for.
	Clients string `yaml:"clients"`
	// ACME is where this node answers the CA that signs others.
	ACME Challenges `yaml:"acme"`
}

// Admin is where commands and monitoring ask.
type Admin struct {
	Socket string `yaml:"socket"`
	Listen string `yaml:"listen"`
	// Metrics serves /metrics, /healthz and /readyz in the clear.
	Metrics string `yaml:"metrics"`
	// Queue is a Unix socket at which every account may ask what waits, as mailq does.
	Queue string `yaml:"queue"`
}

// Keep says what is remembered and what is kept free.
type Keep struct {
	History Duration `yaml:"history"`
	// Content is for how long ended messages can be sent again, Refused for how long refusals are found.
	Content  Duration `yaml:"content"`
	Refused  Duration `yaml:"refused"`
	FreeDisk Size     `yaml:"free_disk"`
}

// Log is how the node logs, and where to.
type Log struct {
	// Format is json, text, exim or postfix.
	Format string `yaml:"format"`
	// To is an outlet as package outlet names them; "" is standard error.
	To string `yaml:"to"`
	// Level is debug, info, warn or error.
	Level string `yaml:"level"`
}
