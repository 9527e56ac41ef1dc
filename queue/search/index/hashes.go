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
)

// The field that a mark belongs to. These letters are hashed into the stored marks.
const (
	ofSender    = 's' // address, local-part, domain and parent domains
	ofRecipient = 'r' // the same
	ofHeaderID  = 'm'
	ofSubject   = 'u' // each word
	ofReply     = 'y' // each word
	ofClient    = 'c' // address and names
	ofHost      = 'h' // address and name
	ofLogin     = 'l'
	ofApp       = 'a'
	ofOwner     = 'o'
	ofTag       = 't' // name, and name=value
	ofState     = 'i' // an unsuccessful outcome for some recipient
)

// termHasher computes hashes. It is not safe for concurrent use.
type termHasher struct {
	text   []byte
	words  []byte
	hashes []uint64
}

// add adds the mark for a field's normalized text, unless that is empty.
func (m *termHasher) add(of byte, text string) {
	if text != "" {
		m.text = append(append(m.text[:0], of), text...)
		m.hashes = append(m.hashes, xxhash.Sum64(m.text))
	}
}

// addWords adds a mark for each word of text.
func (m *termHasher) addWords(of byte, text string) {
	m.words = syntax.AppendPlain(m.words[:0], text)
	for rest := m.words; len(rest) > 0; {
		word, next, _ := bytes.Cut(rest, []byte(" "))
		m.text = append(append(m.text[:0], of), word...)
		m.hashes = append(m.hashes, xxhash.Sum64(m.text))
		rest = next
	}
}

// addDomain adds marks for a name and its parent domains, except the top-level domain.
func (m *termHasher) addDomain(of byte, name string) {
	for name = mail.Fold(name); name != ""; {
		m.add(of, name)
		_, above, _ := strings.Cut(name, ".")
		if !strings.Contains(above, ".") {
			return
		}
		name = above
	}
}

// addAddress adds marks for an address, its local-part and its domains.
func (m *termHasher) addAddress(of byte, a mail.Address) {
	if a.IsNull() {
		m.add(of, "<>")
		return
	}
	local := strings.ToLower(a.Local)
	m.add(of, local)
	m.addDomain(of, a.Domain)
	if domain := mail.Fold(a.Domain); isSimpleLocal(local) && domain != "" { // fast path for most addresses
		m.text = append(append(append(append(m.text[:0], of), local...), '@'), domain...)
		m.hashes = append(m.hashes, xxhash.Sum64(m.text))
		return
	}
	m.add(of, mail.Fold(a.String()))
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

// eventHashes returns the marks that e adds to its message. The slice is valid until the next call.
func (m *termHasher) eventHashes(e event.Event) []uint64 {
	m.hashes = m.hashes[:0]
	switch e := e.(type) {
	case *event.Accepted:
		m.addAccepted(e)
	case *event.Delivered:
		m.addAttempt(&e.Attempt)
	case *event.Deferred:
		m.addAttempt(&e.Attempt)
	case *event.Failed:
		m.add(ofState, syntax.Failed)
		m.addAttempt(&e.Attempt)
	case *event.Expired:
		m.add(ofState, syntax.Expired)
		m.addAttempt(&e.Attempt)
	case *event.Bounced:
		m.add(ofState, syntax.Bounced)
	case *event.BounceReceived:
		m.add(ofState, syntax.Bounced)
		m.addAttempt(&event.Attempt{Host: e.Source.Reporter, Reply: e.Reply})
	case *event.Removed:
		m.add(ofState, syntax.Removed)
	case *event.Expanded:
		for i := range e.Into {
			m.addAddress(ofRecipient, e.Into[i].Address)
		}
	case *event.Edited:
		if len(e.Drop) > 0 {
			m.add(ofState, syntax.Removed)
		}
		for i := range e.Add {
			m.addAddress(ofRecipient, e.Add[i].Address)
		}
	}
	if len(m.hashes) > 32 { // in bulk mail, most recipients share a domain
		slices.Sort(m.hashes)
		m.hashes = slices.Compact(m.hashes)
	}
	return m.hashes
}

// addAccepted adds marks for the envelope, headers, client and application of an accepted message.
func (m *termHasher) addAccepted(e *event.Accepted) {
	m.addAddress(ofSender, e.Envelope.From)
	for i := range e.Envelope.Recipients {
		m.addAddress(ofRecipient, e.Envelope.Recipients[i].Address)
	}
	m.add(ofHeaderID, syntax.PlainID(e.HeaderID))
	m.addWords(ofSubject, header.DecodeWords(e.Subject))
	m.add(ofClient, e.Client.IP)
	m.addDomain(ofClient, e.Client.Name)
	if e.Client.Helo != e.Client.Name {
		m.addDomain(ofClient, e.Client.Helo)
	}
	login := mail.Fold(e.Client.Login)
	m.add(ofLogin, login)
	if user, _, ok := strings.Cut(login, "@"); ok {
		m.add(ofLogin, user)
	}
	m.add(ofApp, mail.Fold(e.Application.Name))
	m.add(ofApp, e.AssignedName())
	m.add(ofOwner, e.Owner().String())
	for _, tag := range e.Application.Tags {
		for _, text := range syntax.TagTexts(tag) {
			m.add(ofTag, text)
		}
	}
}

// addAttempt adds marks for the host and reply of an attempt.
func (m *termHasher) addAttempt(a *event.Attempt) {
	if a.IP != a.Host {
		m.add(ofHost, a.IP)
	}
	m.addDomain(ofHost, a.Host)
	if a.Reply.Code != 0 {
		m.text = strconv.AppendInt(append(m.text[:0], ofReply), int64(a.Reply.Code), 10)
		m.hashes = append(m.hashes, xxhash.Sum64(m.text))
	}
	m.addWords(ofReply, a.Reply.Enhanced)
	m.addWords(ofReply, a.Reply.Text)
}

// Clause is a condition that the index can evaluate.
type Clause struct {
	// A message matches if it has one mark from each list in Marks. All come from one event, and so are in one
	// segment.
	Marks [][]uint64
	// Open is set if any queued message may match too.
	Open bool
}

// Clauses translates q into clauses that every matching message satisfies. An empty result means that the
// index cannot help.
func Clauses(q syntax.Query) []Clause {
	var all []Clause
	var accepted [][]uint64
	for i := range q.Terms {
		t := &q.Terms[i]
		switch hashes := termHashes(t); {
		case t.Kind == syntax.Is:
			all = append(all, stateClause(t)...)
		case t.Not || len(hashes) == 0 || (q.Partial && t.MayBePartial()): // the index cannot narrow the search by this term
		case slices.Contains(acceptedKinds, t.Kind):
			accepted = append(accepted, hashes...)
		default:
			all = append(all, Clause{Marks: hashes})
		}
	}
	if q.Scope != nil {
		var m termHasher
		for _, app := range q.Scope.Apps {
			m.add(ofOwner, app)
		}
		accepted = append(accepted, m.hashes)
	}
	if len(accepted) > 0 {
		all = append(all, Clause{Marks: accepted})
	}
	return all
}

// acceptedKinds are the kinds of terms that depend only on the Accepted event.
var acceptedKinds = []syntax.Kind{syntax.From, syntax.Subject, syntax.HeaderID, syntax.Client, syntax.Login, syntax.App, syntax.Application, syntax.Tag}

// fieldsByKind lists the fields that each kind of term searches.
var fieldsByKind = map[syntax.Kind][]byte{
	syntax.Address: {ofSender, ofRecipient, ofHeaderID, ofLogin}, syntax.Place: {ofSender, ofRecipient, ofClient, ofHost, ofLogin},
	syntax.HeaderID: {ofHeaderID}, syntax.To: {ofRecipient}, syntax.From: {ofSender}, syntax.Host: {ofHost}, syntax.Client: {ofClient},
	syntax.Login: {ofLogin}, syntax.App: {ofApp}, syntax.Application: {ofOwner}, syntax.Tag: {ofTag},
	syntax.Text: {ofSubject, ofReply}, syntax.Subject: {ofSubject}, syntax.Reply: {ofReply},
}

// termHashes returns the alternative marks for a term: one list for its value, or one for each word of a text
// term.
func termHashes(t *syntax.Term) (lists [][]uint64) {
	texts := []string{t.Text}
	if t.Kind == syntax.Text || t.Kind == syntax.Subject || t.Kind == syntax.Reply {
		texts = strings.Fields(t.Text)
	}
	for _, text := range texts {
		var m termHasher
		for _, of := range fieldsByKind[t.Kind] {
			m.add(of, text)
		}
		for _, of := range []byte{ofSender, ofRecipient, ofLogin} {
			m.add(of, t.Word)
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
	for _, name := range syntax.States() {
		if syntax.MatchesState(name, t.Text) == t.Not {
			continue
		}
		switch {
		case name == syntax.Delivered:
			return nil // nearly all messages match
		case syntax.MatchesState(name, syntax.Open):
			c.Open = true
		default:
			m.add(ofState, name)
		}
	}
	c.Marks = [][]uint64{m.hashes}
	return []Clause{c}
}
