package api

// Sandbox is the sandbox with which a message was accepted.
type Sandbox struct {
	// Application is the application whose entry has the sandbox.
	Application string `json:"application"`
	// To receives the mail for recipients outside the domains in Except. If it is empty, that mail is dropped.
	To     string   `json:"to,omitempty"`
	Except []string `json:"except,omitempty"`
}
