package words

import (
	"slices"
	"time"

	"quorumta/mail"
)

// Kind is what a term is about.
type Kind string

// The kinds of terms. Those that are keys of the language have the key's name.
const (
	Address  Kind = "address"    // sender or recipient, also before an alias; or a Message-ID
	Place    Kind = "place"      // domain of an address, host or client
	HeaderID Kind = "message-id" // without its brackets
	ID       Kind = "id"
	Text     Kind = "text"     // words of the subject or of a reply
	Accepted Kind = "accepted" // from From on, before Until

	To      Kind = "to"
	From    Kind = "from"
	Subject Kind = "subject"
	Host    Kind = "host"
	Reply   Kind = "reply"
	Client  Kind = "client"
	Login   Kind = "login"
	App     Kind = "app"
	Tag     Kind = "tag" // of an application: its name, or name=text
	Is      Kind = "is"
)

// Term is one condition on a message.
type Term struct {
	Kind Kind `json:"kind"`
	// Not: messages of which it holds are left out.
	Not bool `json:"not,omitempty"`
	// Text is what is looked for, in the form in which it is compared: an address or a
	// domain as mail.Fold has it, words as Plain has them, a state as States has it.
	Text string `json:"text,omitempty"`
	// From and Until bound when a message was accepted; zero: not bounded.
	From  time.Time `json:"from,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// Query is what is looked for: messages of which all terms hold. The zero Query finds all.
type Query struct {
	Terms []Term `json:"terms"`
	// Touched leaves out messages of which nothing is on record from then on. Nobody types it.
	Touched time.Time `json:"touched,omitzero"`
}

// Between is when the messages were accepted that can be found: from from on, before until.
// A zero time bounds nothing.
func (q Query) Between() (from, until time.Time) {
	for _, t := range q.Terms {
		if t.Kind != Accepted || t.Not {
			continue
		}
		if t.From.After(from) {
			from = t.From
		}
		if !t.Until.IsZero() && (until.IsZero() || t.Until.Before(until)) {
			until = t.Until
		}
	}
	return from, until
}

// ByID is the message that is asked for by its id, "" if none is.
func (q Query) ByID() mail.MessageID {
	for _, t := range q.Terms {
		if t.Kind == ID && !t.Not {
			return mail.MessageID(t.Text)
		}
	}
	return ""
}

// OnlyOpen reports whether no message fits that has ended.
func (q Query) OnlyOpen() bool {
	return slices.ContainsFunc(q.Terms, func(t Term) bool {
		return t.Kind == Is && !slices.ContainsFunc(States(), func(name string) bool { return !IsIn(name, Open) && IsIn(name, t.Text) != t.Not })
	})
}

// The states of a message, as "is:" and all answers have them.
const (
	Due       = "due"       // open, and its next attempt may begin
	Deferred  = "deferred"  // open, and its next attempt has a time
	Sending   = "sending"   // open, and being tried
	InDoubt   = "in doubt"  // open, and an attempt may have reached somebody
	HeldBack  = "held"      // open, and waits for somebody to release it
	Delivered = "delivered" // ended, and all have it
	Failed    = "failed"    // ended, and a server refused it for somebody
	Expired   = "expired"   // ended, and was tried for too long for somebody
	Bounced   = "bounced"   // ended, and an operator sent it back
	Removed   = "removed"   // ended, and an operator removed it
)

// States lists them.
func States() []string {
	return []string{Due, Deferred, Sending, InDoubt, HeldBack, Delivered, Failed, Expired, Bounced, Removed}
}

// Open and Ended may stand for states: "is:open".
const (
	Open  = "open"
	Ended = "ended"
)

// Refused is the state of what was refused at the door. No message has it.
const Refused = "refused"

// OnlyRefused reports whether no message fits, since refusals are asked for.
func (q Query) OnlyRefused() bool {
	return slices.Contains(q.Terms, Term{Kind: Is, Text: Refused})
}

// IsIn reports whether a state is one that a term's text stands for.
func IsIn(state, text string) bool {
	open := slices.Contains([]string{Due, Deferred, Sending, InDoubt, HeldBack}, state)
	return state == text || text == Open && open || text == Ended && !open
}
