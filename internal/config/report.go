package config

import "quorumta/internal/config/value"

// DSN configures delivery status notifications.
type DSN struct {
	// WarnAfter are the ages at which a sender is told of a delay; nil: never.
	WarnAfter []Duration `yaml:"warn_after"`
	// WarnIf is when it is; "" means of what is not bulk mail.
	WarnIf string `yaml:"warn_if"`
	// Return is headers or full: what is returned where the sender did not say.
	Return string `yaml:"return"`
	// MaxBody is the largest message that is returned whole.
	MaxBody Size `yaml:"max_body"`
	// Templates is a directory with words of reports; "" means the program's.
	Templates string `yaml:"templates"`
	// Language chooses words by rules.
	Language []Language `yaml:"language"`
	// CopyTo gets a copy of the reports of failures.
	CopyTo Address `yaml:"copy_to"`
	// DoubleBounce is postmaster, discard or freeze: what becomes of a message that
	// fails and has no sender.
	DoubleBounce string `yaml:"double_bounce"`
	// Suppress are reasons not to make a report.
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
