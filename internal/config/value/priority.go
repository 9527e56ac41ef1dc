package value

// Priority is a rule that assigns a priority to matching messages.
type Priority struct {
	Name string `yaml:"name"`
	If   string `yaml:"if"`
	// Priority is from -9 to 9 (RFC 6710).
	Priority int `yaml:"priority"`
}
