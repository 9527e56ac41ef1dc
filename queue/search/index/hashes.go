package index

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/summary"
)

// The field that a hash belongs to. These letters are part of the hashed input.
const (
	fieldSender    = 's' // address, local-part, domain and parent domains
	fieldRecipient = 'r' // the same
	fieldHeaderID  = 'm'
	fieldSubject   = 'u' // each word
	fieldReply     = 'y' // each word
	fieldClient    = 'c' // address and names
	fieldHost      = 'h' // address and name
	fieldLogin     = 'l'
	fieldApp       = 'a'
	fieldOwner     = 'o'
	fieldTag       = 't' // name, and name=value
	fieldState     = 'i' // an unsuccessful outcome for some recipient
)

// termHasher computes hashes. It is not safe for concurrent use.
type termHasher struct {
	text   []byte
	words  []byte
	hashes []uint64
}

// add adds the hash for a field's normalized text, unless that is empty.
func (m *termHasher) add(field byte, text string) {
	if text != "" {
		m.text = append(append(m.text[:0], field), text...)
		m.hashes = append(m.hashes, xxhash.Sum64(m.text))
	}
}

// addState adds the hash for a state that some recipient may have.
func (m *termHasher) addState(s summary.State) { m.add(fieldState, string(s)) }

// addWords adds a hash for each word of text.
func (m *termHasher) addWords(field byte, text string) {
	m.words = syntax.AppendNormalized(m.words[:0], text)
	for rest := m.words; len(rest) > 0; {
		word, next, _ := bytes.Cut(rest, []byte(" "))
		m.text = append(append(m.text[:0], field), word...)
		m.hashes = append(m.hashes, xxhash.Sum64(m.text))
		rest = next
	}
}

// addDomain adds hashes for a name and its parent domains, except the top-level domain.
func (m *termHasher) addDomain(field byte, name string) {
	for name = mail.Fold(name); name != ""; {
		m.add(field, name)
		_, parent, _ := strings.Cut(name, ".")
		if !strings.Contains(parent, ".") {
			return
		}
		name = parent
	}
}

// addAddress adds hashes for an address, its local-part and its domains.
func (m *termHasher) addAddress(field byte, a mail.Address) {
	if a.IsNull() {
		m.add(field, "<>")
		return
	}
	local := strings.ToLower(a.Local)
	m.add(field, local)
	m.addDomain(field, a.Domain)
	if domain := mail.Fold(a.Domain); isSimpleLocal(local) && domain != "" { // fast path for most addresses
		m.text = append(append(append(append(m.text[:0], field), local...), '@'), domain...)
		m.hashes = append(m.hashes, xxhash.Sum64(m.text))
		return
	}
	m.add(field, mail.Fold(a.String()))
}

// isSimpleLocal reports whether a lowercase local-part needs neither quoting nor normalization.
func isSimpleLocal(local string) bool {
	for i := range len(local) {
		switch c := local[i]; {
		case c >= 'a' && c <= 'z', c >= '0' && c <= '9', c == '-', c == '_', c == '+', c == '=': // allowed in any position
		case c == '.' && i > 0 && i < len(local)-1 && local[i-1] != '.': // a single dot is allowed between other characters
		default:
			return false
		}
	}
	return local != ""
}

// eventHashes returns the hashes that e adds to its message. The slice is valid until the next call.
func (m *termHasher) eventHashes(e event.Event) []uint64 {
	m.hashes = m.hashes[:0]
	switch e := e.(type) {
	case *event.Accepted:
		m.addAccepted(e)
	case *event.Delivered:
		if e.Attempt.IsDiscard() {
			m.addState(summary.Dropped)
		}
		m.addAttempt(&e.Attempt)
	case *event.Deferred:
		m.addAttempt(&e.Attempt)
	case *event.Failed:
		m.addState(summary.Failed)
		m.addAttempt(&e.Attempt)
	case *event.Expired:
		m.addState(summary.Expired)
		m.addAttempt(&e.Attempt)
	case *event.Bounced:
		m.addState(summary.Bounced)
	case *event.BounceReceived:
		m.addState(summary.Bounced)
		m.addAttempt(&event.Attempt{Host: e.Source.Reporter, Reply: e.Reply})
	case *event.Removed:
		m.addState(summary.Removed)
	case *event.Expanded:
		if e.Router == event.SandboxStep {
			m.addState(summary.Sandboxed)
		} else if summary.IsDrop(e) {
			m.addState(summary.Dropped)
		}
		for i := range e.Children {
			m.addAddress(fieldRecipient, e.Children[i].Address)
		}
	case *event.Edited:
		if len(e.Drop) > 0 {
			m.addState(summary.Removed)
		}
		for i := range e.Add {
			m.addAddress(fieldRecipient, e.Add[i].Address)
		}
	}
	if len(m.hashes) > 32 { // in bulk mail, most recipients share a domain
		slices.Sort(m.hashes)
		m.hashes = slices.Compact(m.hashes)
	}
	return m.hashes
}

// addAccepted adds hashes for the envelope, headers, client and application of an accepted message.
func (m *termHasher) addAccepted(e *event.Accepted) {
	m.addAddress(fieldSender, e.Envelope.From)
	for i := range e.Envelope.Recipients {
		m.addAddress(fieldRecipient, e.Envelope.Recipients[i].Address)
	}
	m.add(fieldHeaderID, syntax.NormalizeMessageID(e.HeaderID))
	m.addWords(fieldSubject, header.DecodeWords(e.Subject))
	m.add(fieldClient, e.Client.IP)
	m.addDomain(fieldClient, e.Client.Name)
	if e.Client.Helo != e.Client.Name {
		m.addDomain(fieldClient, e.Client.Helo)
	}
	login := mail.Fold(e.Client.Login)
	m.add(fieldLogin, login)
	if user, _, ok := strings.Cut(login, "@"); ok {
		m.add(fieldLogin, user)
	}
	m.add(fieldApp, mail.Fold(e.Application.Name))
	m.add(fieldApp, e.AssignedName())
	m.add(fieldOwner, e.Owner().String())
	for _, tag := range e.Application.Tags {
		for _, text := range syntax.TagTexts(tag) {
			m.add(fieldTag, text)
		}
	}
}

// addAttempt adds hashes for the host and reply of an attempt.
func (m *termHasher) addAttempt(a *event.Attempt) {
	if a.IP != a.Host {
		m.add(fieldHost, a.IP)
	}
	m.addDomain(fieldHost, a.Host)
	if a.Reply.Code != 0 {
		m.text = strconv.AppendInt(append(m.text[:0], fieldReply), int64(a.Reply.Code), 10)
		m.hashes = append(m.hashes, xxhash.Sum64(m.text))
	}
	m.addWords(fieldReply, a.Reply.Enhanced)
	m.addWords(fieldReply, a.Reply.Text)
	m.addWords(fieldReply, a.Remark)
}

// Clause is a condition that the index can evaluate.
type Clause struct {
	// A message matches if it has one hash from each list in Hashes. All come from one event, and so are in one
	// segment.
	Hashes [][]uint64
	// MayMatchQueued is set if any queued message may match too.
	MayMatchQueued bool
}

// Clauses translates q into clauses that every matching message satisfies. An empty result means that the
// index cannot help.
func Clauses(q syntax.Query) []Clause {
	var all []Clause
	var accepted [][]uint64
	for i := range q.Terms {
		t := &q.Terms[i]
		switch hashes := termHashes(t); {
		case t.IsState():
			all = append(all, stateClause(t)...)
		case t.Negated || len(hashes) == 0 || (q.Partial && t.MayBePartial()): // the index cannot narrow the search by this term
		case slices.Contains(acceptedKinds, t.Kind):
			accepted = append(accepted, hashes...)
		default:
			all = append(all, Clause{Hashes: hashes})
		}
	}
	if q.Scope != nil {
		var m termHasher
		for _, app := range q.Scope.Apps {
			m.add(fieldOwner, app)
		}
		accepted = append(accepted, m.hashes)
	}
	if len(accepted) > 0 {
		all = append(all, Clause{Hashes: accepted})
	}
	return all
}

// acceptedKinds are the kinds of terms that depend only on the Accepted event.
var acceptedKinds = []syntax.Kind{syntax.From, syntax.Subject, syntax.HeaderID, syntax.Client, syntax.Login, syntax.App, syntax.Application, syntax.Tag}

// fieldsByKind lists the fields that each kind of term searches.
var fieldsByKind = map[syntax.Kind][]byte{
	syntax.Address:      {fieldSender, fieldRecipient, fieldHeaderID, fieldLogin},
	syntax.DomainOrHost: {fieldSender, fieldRecipient, fieldClient, fieldHost, fieldLogin},
	syntax.HeaderID:     {fieldHeaderID}, syntax.To: {fieldRecipient}, syntax.From: {fieldSender}, syntax.Host: {fieldHost}, syntax.Client: {fieldClient},
	syntax.Login: {fieldLogin}, syntax.App: {fieldApp}, syntax.Application: {fieldOwner}, syntax.Tag: {fieldTag},
	syntax.Text: {fieldSubject, fieldReply}, syntax.Subject: {fieldSubject}, syntax.Reply: {fieldReply},
}

// termHashes returns the alternative hashes for a term: one list for its value, or one for each word of a text
// term.
func termHashes(t *syntax.Term) (lists [][]uint64) {
	texts := []string{t.Text}
	if t.Kind == syntax.Text || t.Kind == syntax.Subject || t.Kind == syntax.Reply {
		texts = strings.Fields(t.Text)
	}
	for _, text := range texts {
		var m termHasher
		for _, field := range fieldsByKind[t.Kind] {
			m.add(field, text)
		}
		for _, field := range []byte{fieldSender, fieldRecipient, fieldLogin} {
			m.add(field, t.Word)
		}
		if len(m.hashes) > 0 {
			lists = append(lists, m.hashes)
		}
	}
	return lists
}

// stateClause returns the clause for a possibly negated "is:" term, or nil if delivered messages match.
func stateClause(t *syntax.Term) []Clause {
	var m termHasher
	c := Clause{}
	for _, name := range summary.States() {
		if syntax.MatchesState(name, t.Text) == t.Negated {
			continue
		}
		switch {
		case name == summary.Delivered:
			return nil // nearly all messages match
		case name.IsQueued():
			c.MayMatchQueued = true
		default:
			m.addState(name)
		}
	}
	c.Hashes = [][]uint64{m.hashes}
	return []Clause{c}
}
