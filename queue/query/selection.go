package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// Selection is a filter on queued messages. A message must satisfy all fields that are set.
type Selection struct {
	// State is "due", "deferred", "held" or "in_flight", and Domain a recipient domain. One queued recipient
	// must match both.
	State  string `json:"state,omitempty"`
	Domain string `json:"domain,omitempty"`
	// Sender matches the reverse-path or its domain, and "<>" matches the null sender.
	Sender string `json:"sender,omitempty"`
	// OlderThan is the minimum age.
	OlderThan time.Duration `json:"older_than,omitempty"`
	// Restored matches messages that were restored from a backup and await release.
	Restored bool `json:"restored,omitempty"`
	// If is a CEL expression.
	If string `json:"if,omitempty"`

	// Login is the full name of an authenticated user.
	Login string `json:"login,omitempty"`
	// EncryptionKey is the ID of the key that encrypts the content, or "none" for unencrypted mail.
	EncryptionKey string `json:"encryption_key,omitempty"`
	// Query matches the queued messages that a search for it finds.
	Query *syntax.Query `json:"query,omitempty"`
	// Scope restricts the selection to the mail of some applications, whatever the other fields say.
	Scope *syntax.Scope `json:"scope,omitempty"`
}

// pendingFilter and pendingMarker, a CEL comment, enclose the condition of a selection of pending recipients. Release
// 28b0bacb sends and expects this form, and would ignore a new field of Selection and select too much mail.
const pendingFilter, pendingMarker = `state in ["due", "deferred"]`, " // pending recipient"

// PendingIf returns a value for Selection.If that requires the selected recipient to be due or deferred, and the
// message to satisfy condition unless that is "".
func PendingIf(condition string) string {
	if condition != "" {
		condition = " && (" + condition + ")"
	}
	return pendingFilter + condition + pendingMarker
}

// cutPending returns the condition that was passed to PendingIf, or text and false if it is not a result of it.
func cutPending(text string) (condition string, pending bool) {
	condition, hasFilter := strings.CutPrefix(text, pendingFilter)
	condition, hasMark := strings.CutSuffix(condition, pendingMarker)
	if !hasFilter || !hasMark {
		return text, false
	}
	return strings.TrimPrefix(condition, " && "), true
}

// recipientStates maps the values of Selection.State to the states of a recipient.
var recipientStates = map[string]summary.State{"due": summary.Due, "deferred": summary.Deferred, "held": summary.Held, "in_flight": summary.Sending}

// Validate returns an error if the state is unknown, or a name is set but blank.
func (s Selection) Validate() error {
	switch {
	case s.State != "" && recipientStates[s.State] == "":
		return fmt.Errorf("unknown state %q; valid states are due, deferred, held and in_flight", s.State)
	case s.Domain != "" && mail.Fold(s.Domain) == "":
		return fmt.Errorf("%q is not a domain", s.Domain)
	case s.Sender != "" && s.Sender != "<>" && mail.Fold(s.Sender) == "":
		return fmt.Errorf("%q is neither a sender address nor a domain", s.Sender)
	case s.Login != "" && mail.FoldLogin(s.Login) == "":
		return fmt.Errorf("%q is not a login", s.Login)
	case s.If != "" && strings.TrimSpace(s.If) == "":
		return errors.New("the filter expression is empty")
	case s.Query != nil && len(s.Query.Terms) == 0:
		return errors.New("the search query is empty")
	}
	_, err := s.keyID()
	return err
}

// keyID parses s.EncryptionKey. It returns 0 if that names no key.
func (s Selection) keyID() (encryption.KeyID, error) {
	if s.EncryptionKey == "" || s.EncryptionKey == "none" {
		return 0, nil
	}
	return encryption.ParseKeyID(s.EncryptionKey)
}

// predicate reports whether a queued message is selected. It calls history only if it needs the records.
type predicate func(m *state.Message, history func() []state.Record) (bool, error)

// historyIn returns a function that reads the records of a message.
func historyIn(r state.Reader, id mail.MessageID) func() []state.Record {
	return func() []state.Record {
		records, _ := state.History(r, id)
		return records
	}
}

// compile validates s and returns a predicate that matches the messages it selects at now.
func (client *Client) compile(s Selection, now time.Time) (predicate, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	condition, pending, err := client.compileCondition(s.If)
	if err != nil {
		return nil, err
	}
	bound, err := client.withHops(context.Background(), s.Query, new(atomic.Bool))
	if err != nil {
		return nil, err
	}
	s.Query = bound
	key, _ := s.keyID() // validated above
	return func(m *state.Message, history func() []state.Record) (bool, error) {
		if (s.EncryptionKey != "" && m.Accepted.Encryption.Key != key) || !search.InScope(s.Scope, &m.Accepted) {
			return false, nil
		}
		m = s.view(nil, m).Message
		visibleHistory := func() []state.Record { return s.view(history(), nil).History }
		if m == nil || max(now.Sub(m.At), 0) < s.OlderThan || !s.matchesAuthor(m) || !s.matchesAnyRecipient(m, pending, now) ||
			(s.Query != nil && !search.MatchesQueued(*s.Query, m, visibleHistory, now)) {
			return false, nil
		}
		return condition(m, RecipientCounts{})
	}, nil
}

// compileCondition compiles the value of Selection.If. pending is set if it is a result of PendingIf.
func (client *Client) compileCondition(text string) (condition Condition, pending bool, err error) {
	text, pending = cutPending(text)
	switch {
	case text == "":
		return func(*state.Message, RecipientCounts) (bool, error) { return true, nil }, pending, nil
	case client.o.CompileFilter == nil:
		return nil, false, errors.New("this queue listing does not support filter expressions; select messages by other criteria, such as state")
	}
	condition, err = client.o.CompileFilter(text)
	if err != nil {
		return nil, false, fmt.Errorf("invalid filter expression %q: %w", text, err)
	}
	return condition, pending, nil
}

// view returns a message as the selection sees it. With a scope, it has no blind copies.
func (s Selection) view(history []state.Record, m *state.Message) search.View {
	return search.NewView(history, m, s.Scope != nil)
}

// matchesAuthor reports whether m has the selection's sender and login, ignoring case.
func (s Selection) matchesAuthor(m *state.Message) bool {
	from := m.Accepted.Envelope.From
	switch {
	case s.Login != "" && mail.FoldLogin(m.Accepted.Client.Login) != mail.FoldLogin(s.Login):
		return false
	case s.Sender == "":
		return true
	case from.IsNull() || s.Sender == "<>":
		return from.IsNull() && s.Sender == "<>"
	}
	return slices.Contains([]string{mail.Fold(from.String()), mail.Fold(from.Domain)}, mail.Fold(s.Sender))
}

// matchesAnyRecipient reports whether matchesRecipient is true for a recipient of m.
func (s Selection) matchesAnyRecipient(m *state.Message, pending bool, now time.Time) bool {
	for n := range m.Recipients {
		if s.matchesRecipient(m, n, pending, now) {
			return true
		}
	}
	return false
}

// matchesRecipient reports whether recipient n of m is queued, and has the selection's state and domain. If pending is
// set, it must also be due or deferred.
func (s Selection) matchesRecipient(m *state.Message, n int, pending bool, now time.Time) bool {
	r := &m.Recipients[n]
	if !r.Phase.IsQueued() || (s.Domain != "" && mail.Fold(r.Address.Domain) != mail.Fold(s.Domain)) ||
		(s.Restored && !m.Suspended && !state.IsPaused(r)) {
		return false
	}
	recipientState := summary.StateOf(m, n, now)
	return (s.State == "" || recipientState == recipientStates[s.State]) && (!pending || recipientState == summary.Due || recipientState == summary.Deferred)
}
