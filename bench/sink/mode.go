package sink

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// Action is how the sink treats incoming mail.
type Action string

// Values of Action.
const (
	// Accept accepts every message.
	Accept Action = "accept"
	// Defer replies 451.
	Defer Action = "defer"
	// Reject replies 550 or 554.
	Reject Action = "reject"
	// Close reads the whole message and disconnects without a reply.
	Close Action = "close"
	// Silent accepts connections and sends nothing, not even a greeting.
	Silent Action = "silent"
	// Refuse closes the listener and every connection.
	Refuse Action = "refuse"
)

// The stages at which Defer and Reject can apply.
const (
	AtRcpt = "rcpt"
	AtDot  = "dot"
)

// Mode is how the sink behaves. The zero Mode accepts everything.
type Mode struct {
	// Action; "" means Accept.
	Action Action `json:"action"`
	// Percent is the share of messages (or recipients, at RCPT) that Defer, Reject and Close affect. The rest
	// is accepted. 0 means all.
	Percent int `json:"percent,omitempty"`
	// Stage is AtRcpt or AtDot, for Defer and Reject; "" means AtDot.
	Stage string `json:"stage,omitempty"`
	// Sender, unless empty, limits Defer and Reject to the mail of that address.
	Sender string `json:"sender,omitempty"`
	// Count makes Close count the message, like a server whose 250 was lost.
	Count bool `json:"count,omitempty"`
	// Deny is the first label of the HELO name of a client for which the sink refuses to relay, or "".
	Deny string `json:"deny,omitempty"`
	// ErrorPercent is the share of the final dots that get a temporary system error, at random and whatever the Action.
	ErrorPercent int `json:"error_percent,omitempty"`
	// Unknown, unless empty, is a recipient that does not exist.
	Unknown string `json:"unknown,omitempty"`
	// UnknownSuffix and BusySuffix, unless empty, end the local parts of recipients that are rejected and deferred.
	UnknownSuffix string `json:"unknown_suffix,omitempty"`
	BusySuffix    string `json:"busy_suffix,omitempty"`
	// Delay precedes the reply to the final dot.
	Delay Duration `json:"delay,omitempty"`
	// RoundTrip precedes each group of replies, like the latency of a network.
	RoundTrip Duration `json:"round_trip,omitempty"`
	// MaxConnections, if not 0, is the number of open connections beyond which the greeting is 421.
	MaxConnections int `json:"max_connections,omitempty"`
	// Rate limits the messages. The final dot of any other gets 454.
	Rate Rate `json:"rate,omitzero"`
	// Greylist is how long each new pair of sender and recipient gets 450.
	Greylist Duration `json:"greylist,omitempty"`
	// DropEvery, if not 0, acknowledges every nth message without counting it. This deliberate loss tests the
	// verdict.
	DropEvery int64 `json:"drop_every,omitempty"`
}

// Duration is a time.Duration written as "250ms".
type Duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	*d = Duration(v)
	return err
}

// validate returns an error if a field of m is out of range.
func (m Mode) validate() error {
	switch m.Action {
	case "", Accept, Defer, Reject, Close, Silent, Refuse: // valid
	default:
		return fmt.Errorf("invalid action %q: expected accept, defer, reject, close, silent or refuse", m.Action)
	}
	if m.Stage != "" && m.Stage != AtRcpt && m.Stage != AtDot {
		return fmt.Errorf("invalid stage %q: expected rcpt or dot", m.Stage)
	}
	if m.ErrorPercent < 0 || m.ErrorPercent > 100 {
		return fmt.Errorf("error_percent %d: expected 0 to 100", m.ErrorPercent)
	}
	if m.Percent < 0 || m.Percent > 100 || m.DropEvery < 0 || m.Delay < 0 {
		return fmt.Errorf("percent %d, drop_every %d, delay %s: out of range", m.Percent, m.DropEvery, time.Duration(m.Delay))
	}
	if m.RoundTrip < 0 || m.MaxConnections < 0 || m.Greylist < 0 {
		return errors.New("round_trip, max_connections and greylist must not be negative")
	}
	return m.Rate.validate()
}

// triggers reports whether m's action is a and the random sample selects this message.
func (m Mode) triggers(a Action) bool {
	return m.Action == a && (m.Percent == 0 || rand.IntN(100) < m.Percent)
}

// hasLocalSuffix reports whether the local part of an address ends with a suffix that is not empty.
func hasLocalSuffix(address []byte, suffix string) bool {
	return suffix != "" && bytes.Contains(address, []byte(suffix+"@"))
}

// hasError reports whether ErrorPercent selects this message.
func (m Mode) hasError() bool { return m.ErrorPercent > 0 && rand.IntN(100) < m.ErrorPercent }

// appliesAt reports whether Defer and Reject apply at stage, to a transaction with the given argument of MAIL.
func (m Mode) appliesAt(stage string, from []byte) bool {
	if m.Sender != "" && !bytes.Contains(from, []byte("<"+m.Sender+">")) {
		return false
	}
	return m.Stage == stage || (m.Stage == "" && stage == AtDot)
}
