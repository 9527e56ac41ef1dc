package mail

import (
	"strings"
	"time"
)

// Envelope is the SMTP envelope of a message (RFC 5321, section 2.3.1), including the ESMTP parameters of RFC
// 3461 (DSN), RFC 6152 (8BITMIME) and RFC 6531 (SMTPUTF8).
type Envelope struct {
	// From is the reverse-path; the zero Address is the null reverse-path.
	From Address `json:"From"`
	// Recipients are the forward-paths in the order given. Events refer to a recipient by its index here.
	Recipients []Recipient `json:"Recipients"`
	// Return is the RET parameter (RFC 3461, section 4.3).
	Return Return `json:"Return"`
	// EnvID is ENVID of RFC 3461, section 4.4, decoded from xtext; "" if absent.
	EnvID string `json:"EnvID"`
	// EightBit is set if the client sent BODY=8BITMIME.
	EightBit bool `json:"EightBit"`
	// UTF8 is set if the client sent SMTPUTF8.
	UTF8 bool `json:"UTF8"`
	// RequireTLS is set if the client sent REQUIRETLS (RFC 8689, section 2).
	RequireTLS bool `json:"RequireTLS"`
	// TLSOptional is set if the header contains TLS-Required: No and the client did not send REQUIRETLS (RFC
	// 8689, sections 3 and 4.1).
	TLSOptional bool `json:"TLSOptional"`
	// Priority is how urgent the message is (RFC 6710).
	Priority Priority `json:"Priority"`
	// DeliverBy is the delivery deadline (RFC 2852).
	DeliverBy DeliverBy `json:"DeliverBy"`
}

// DeliverBy is a delivery deadline (RFC 2852). The zero value means no deadline.
type DeliverBy struct {
	// At is the deadline, in UTC.
	At time.Time `json:"At"`
	// Return bounces the message at the deadline (by-mode R). Otherwise the sender is notified and attempts
	// continue (by-mode N).
	Return bool `json:"Return"`
	// Trace notifies the sender when the message is relayed (by-trace T).
	Trace bool `json:"Trace"`
}

// IsZero reports whether there is no deadline.
func (d DeliverBy) IsZero() bool { return d.At.IsZero() }

// HasPassed reports whether there is a deadline and now has reached it.
func (d DeliverBy) HasPassed(now time.Time) bool { return !d.At.IsZero() && !now.Before(d.At) }

// Priority orders messages for delivery, from LowestPriority to HighestPriority. The default is 0 (RFC 6710,
// section 3).
type Priority int8

// The range of Priority.
const (
	LowestPriority  Priority = -9
	HighestPriority Priority = 9
)

// Recipient is a forward-path with its DSN parameters.
type Recipient struct {
	// Address is where the message goes.
	Address Address `json:"Address"`
	// Notify is the NOTIFY parameter (RFC 3461, section 4.1). Zero means that it was absent, which implies
	// failure and delay.
	Notify Notify `json:"Notify"`
	// Original is ORCPT of RFC 3461, section 4.2, "type;address" with the
	// address decoded from xtext; "" if absent.
	Original string `json:"Original"`
	// Copy marks a recipient that the relay has added as a blind copy. The sender must not learn of it.
	Copy bool `json:"Copy,omitzero"`
}

// WithAddress returns r with its address replaced by a. ORCPT preserves the address that the client gave, so that
// a DSN names an address that the sender knows (RFC 3461, section 4.2).
func (r Recipient) WithAddress(a Address) Recipient {
	if a == r.Address {
		return r
	}
	if r.Original == "" {
		r.Original = "rfc822;" + r.Address.String()
		if !r.Address.IsASCII() {
			r.Original = "utf-8;" + r.Address.String() // RFC 6533, section 3
		}
	}
	r.Address = a
	return r
}

// OriginalAddress returns the ORCPT address, and whether it is a valid mail address that differs from Address.
func (r Recipient) OriginalAddress() (Address, bool) {
	_, text, _ := strings.Cut(r.Original, ";")
	a, err := ParseAddress(text)
	return a, err == nil && a.Domain != "" && a.Key() != r.Address.Key()
}

// Return specifies how much of a message a bounce includes.
type Return uint8

// The values of RET (RFC 3461, section 4.3).
const (
	ReturnUnset   Return = 0
	ReturnHeaders Return = 1
	ReturnFull    Return = 2
)

// Notify is the set of conditions under which the sender wants a DSN.
type Notify uint8

// The values of NOTIFY (RFC 3461, section 4.1). Never excludes the others.
const (
	NotifyNever   Notify = 1
	NotifySuccess Notify = 2
	NotifyFailure Notify = 4
	NotifyDelay   Notify = 8
)

// Wants reports whether a DSN of kind k (NotifySuccess, NotifyFailure or NotifyDelay) should be sent. An
// absent NOTIFY implies failure and delay (RFC 3461, section 4.1).
func (n Notify) Wants(k Notify) bool {
	if n == 0 {
		return k == NotifyFailure || k == NotifyDelay
	}
	return n&NotifyNever == 0 && n&k != 0
}
