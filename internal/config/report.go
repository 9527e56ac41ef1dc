package config

import "quorumta/internal/config/value"

// DSN configures delivery status notifications.
type DSN struct {
	// WarnAfter lists the message ages at which the sender gets a delay warning.
	WarnAfter []Duration `yaml:"warn_after"`
	// WarnIf selects the mail that gets delay warnings; "" means all but bulk mail.
	WarnIf string `yaml:"warn_if"`
	// Return is how much of the message a bounce includes if the sender did not specify RET: headers or full.
	Return string `yaml:"return"`
	// MaxBody is the largest message that is returned whole.
	MaxBody Size `yaml:"max_body"`
	// Templates is a directory of custom DSN templates; "" uses the built-in ones.
	Templates string `yaml:"templates"`
	// Language holds the rules that select a template set.
	Language []Language `yaml:"language"`
	// CopyTo receives a copy of every bounce.
	CopyTo Address `yaml:"copy_to"`
	// DoubleBounce is the action for undeliverable mail with the null sender: postmaster, discard or freeze.
	DoubleBounce string `yaml:"double_bounce"`
	// Suppress holds the rules that prevent DSNs.
	Suppress []Suppress `yaml:"suppress"`
}

// Settings for frozen messages, DSNs and retries.
type (
	Freeze      = value.Freeze
	Language    = value.Language
	Suppress    = value.Suppress
	Retry       = value.Retry
	RetryLimits = value.RetryLimits
)
