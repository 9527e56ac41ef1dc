package syntax

import (
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/summary"
)

// Kind is the message attribute that a term tests.
type Kind string

// The kinds of terms. Those that have a search key are named after it.
const (
	Address      Kind = "address"    // sender or recipient, also before an alias; or a Message-ID
	DomainOrHost Kind = "place"      // domain of an address, host or client
	HeaderID     Kind = "message-id" // without its brackets
	ID           Kind = "id"
	Text         Kind = "text"     // words of the subject or of a reply
	Accepted     Kind = "accepted" // accepted at or after From, and before Until

	To      Kind = "to"
	From    Kind = "from"
	Subject Kind = "subject"
	Host    Kind = "host"
	Reply   Kind = "reply"
	Client  Kind = "client"
	Login   Kind = "login"
	App     Kind = "app"
	Tag     Kind = "tag" // an application's tag, as name or name=value
	Is      Kind = "is"
	// Application is the identity that every message has. App is the name under which the HTTP API shows it.
	Application Kind = "application"
)

// Term is one condition on a message.
type Term struct {
	Kind Kind `json:"kind"`
	// Negated negates the term.
	Negated bool `json:"not,omitempty"`
	// Text is the normalized value: an address or domain as returned by mail.Fold, words as returned by Normalize,
	// or the value of "is:".
	Text string `json:"text,omitempty"`
	// Word is set in a Text term that was typed without quotation marks. It is the word in lowercase, and also
	// matches a local-part or a login.
	Word string `json:"word,omitempty"`
	// Whole is set in an exclusion whose spelling says that the name is complete, as in -to:@shop.example and
	// -to:<ann>. It does not affect matching.
	Whole bool `json:"-"`
	// From and Until bound the acceptance time. A zero time means no bound.
	From  time.Time `json:"from,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// Query matches the messages that satisfy all of its terms. The zero Query matches everything.
type Query struct {
	Terms []Term `json:"terms"`
	// ChangedSince excludes messages whose last record is older. It has no search syntax.
	ChangedSince time.Time `json:"touched,omitzero"`
	// Scope restricts the query to the mail of some applications. It has no search syntax, so no term can
	// widen it.
	Scope *Scope `json:"scope,omitempty"`
	// Partial asks for the messages that match only if terms are taken as parts of names; see Term.IsPartOf. It
	// has no search syntax, so a change can use it only for messages that a user has confirmed.
	Partial bool `json:"partial,omitempty"`
	// WithoutCopies hides blind copies even without a Scope.
	WithoutCopies bool `json:"without_copies,omitempty"`
	// Hops evaluates the NextHop terms. The node that tests messages sets it.
	Hops HopFilter `json:"-"`
}

// HidesCopies reports whether the query is that of a team or an application, which cannot see the blind copies that
// the relay adds to its mail.
func (q Query) HidesCopies() bool { return q.Scope != nil || q.WithoutCopies }

// Scope is a set of applications. A nil Scope has all of them, and one without Apps has none.
type Scope struct {
	Apps []string `json:"apps"`
}

// Has reports whether the scope has the application with the given identity.
func (s *Scope) Has(app string) bool { return s == nil || slices.Contains(s.Apps, app) }

// TimeRange returns the range [from, until) of acceptance times that can match. A zero time means no bound.
func (q Query) TimeRange() (from, until time.Time) {
	for _, t := range q.Terms {
		if t.Kind != Accepted || t.Negated {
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

// QueueID returns the queue ID that the query asks for, or "".
func (q Query) QueueID() mail.MessageID {
	for _, t := range q.Terms {
		if t.Kind == ID && !t.Negated {
			return mail.MessageID(t.Text)
		}
	}
	return ""
}

// OnlyQueued reports whether only queued messages can match.
func (q Query) OnlyQueued() bool {
	return q.HasNextHop() || slices.ContainsFunc(q.Terms, func(t Term) bool {
		matchesCompleted := func(s summary.State) bool { return !s.IsQueued() && MatchesState(s, t.Text) != t.Negated }
		return t.IsState() && !slices.ContainsFunc(summary.States(), matchesCompleted)
	})
}

// Queued and Completed match all queued and all completed states, as in "is:open".
const (
	Queued    = "open"
	Completed = "ended"
)

// Rejected and Discarded select mail that was rejected or dropped during the SMTP session, and Suppressed the discards
// that a suppression list has caused. No stored message has these states.
const (
	Rejected   = "refused"
	Discarded  = "discarded"
	Suppressed = "suppressed"
)

// Generated selects the messages that the relay has generated, such as bounces. An application's figures omit them.
const Generated = "generated"

// HasNewState reports whether the query has a value of "is:" that release 28b0bacb does not know.
func (q *Query) HasNewState() bool {
	return q != nil && slices.ContainsFunc(q.Terms, func(t Term) bool {
		return t.Kind == Is && (t.Text == Generated || summary.State(t.Text).IsWithheld())
	})
}

// IsState reports whether the term tests the states of recipients.
func (t Term) IsState() bool { return t.Kind == Is && t.Text != Generated }

// OnlyRejected reports whether the query asks for rejected or discarded mail, so that no stored message can match.
func (q Query) OnlyRejected() bool {
	return slices.Contains(q.Terms, Term{Kind: Is, Text: Rejected}) || q.OnlyDiscarded()
}

// OnlyDiscarded reports whether the query asks for discarded mail.
func (q Query) OnlyDiscarded() bool {
	return slices.Contains(q.Terms, Term{Kind: Is, Text: Discarded}) || slices.Contains(q.Terms, Term{Kind: Is, Text: Suppressed})
}

// MatchesState reports whether a state matches text, which is a state, Queued or Completed. Failed and Bounced each match all
// states in which mail is returned to its sender, because users and statistics do not tell them apart.
func MatchesState(state summary.State, text string) bool {
	switch text {
	case Queued:
		return state.IsQueued()
	case Completed:
		return !state.IsQueued()
	case string(summary.Failed), string(summary.Bounced):
		return state.HasFailed()
	}
	return string(state) == text
}
