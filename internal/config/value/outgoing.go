package value

// DKIM configures a signature for outbound messages. Domain, Selector, Identity and Key are expressions.
type DKIM struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// Domain defaults to the domain of the From header. An empty Identity omits the i= tag.
	Domain   string `yaml:"domain"`
	Selector string `yaml:"selector"`
	Identity string `yaml:"identity"`
	// Key returns the path of the private key file.
	Key string `yaml:"key"`
	// Optional sends the message unsigned if the key file is missing.
	Optional bool `yaml:"optional"`
	// Headers and Oversign list the headers to sign and oversign; nil selects the defaults.
	Headers  []string `yaml:"headers"`
	Oversign []string `yaml:"oversign"`
	// Canon is the canonicalization of headers and body, each relaxed or simple.
	Canon  string   `yaml:"canon"`
	Expire Duration `yaml:"expire"`
}

// ARC configures a seal for outbound messages. Domain, Selector and Key are expressions.
type ARC struct {
	Name     string `yaml:"name"`
	If       string `yaml:"if"`
	Domain   string `yaml:"domain"`
	Selector string `yaml:"selector"`
	Key      string `yaml:"key"`
	Optional bool   `yaml:"optional"`
	// Server is the seal's authserv-id; "" means hostname. Trust lists other servers whose
	// Authentication-Results are trusted.
	Server string   `yaml:"server"`
	Trust  []string `yaml:"trust"`
	// Headers lists the headers to sign; nil selects the defaults.
	Headers []string `yaml:"headers"`
}

// SRS configures the rewriting of the envelope sender of forwarded mail.
type SRS struct {
	If string `yaml:"if"`
	// Domain is the domain of rewritten addresses.
	Domain string `yaml:"domain"`
	// Secret is a file with one secret per line. The first signs new addresses, and all verify.
	Secret string `yaml:"secret"`
	// Hash is sha256 or sha1. Length is the number of hash characters in an address.
	Hash   string `yaml:"hash"`
	Length int    `yaml:"length"`
	// MaxAge is how long an address remains valid.
	MaxAge    Duration `yaml:"max_age"`
	Separator string   `yaml:"separator"`
}

// BATV configures the tagging of envelope senders, by which forged bounces are recognized.
type BATV struct {
	If string `yaml:"if"`
	// Keys maps key numbers, 0 to 9, to files. Key is the number that signs new tags.
	Keys   map[string]string `yaml:"keys"`
	Key    string            `yaml:"key"`
	MaxAge Duration          `yaml:"max_age"`
	// Check selects the recipients for which bounces without a valid tag are rejected; "" selects none.
	Check string `yaml:"check"`
	// WithID includes the queue ID in each tag.
	WithID bool `yaml:"with_id"`
}
