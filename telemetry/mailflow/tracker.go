package mailflow

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
)

// maxScopes limits the scopes of each kind. The least used ones are evicted.
const maxScopes = 1000

// Result is what has happened to one recipient. Callers leave out everyday failures, such as unknown users.
type Result struct {
	Mail
	// Message identifies the message, or the client's attempt to submit it.
	Message string
	// To is zero if a client was refused before it named a recipient.
	To mail.Address
	// FirstTried is when the first attempt began. Zero means now.
	FirstTried time.Time
	// Failure is nil for a success.
	Failure *Failure
}

// Failure says why a recipient was refused, was deferred or has failed.
type Failure struct {
	// Reply must not quote the message. Error is the kind of a delivery error.
	Reply string `json:"reply"`
	Error string `json:"error,omitempty"`
	// Source names the filter, rule, resolver or host behind the reply. Destination is the key of a configured next hop
	// or, if no attempt was made there, its host and port.
	Source      string `json:"source,omitempty"`
	Destination string `json:"site,omitempty"`
	// Queued is set if the relay will try again.
	Queued bool `json:"queued,omitempty"`
	// Local is set if a service or setting of the relay has failed, whoever the client and the recipient are.
	Local bool `json:"local,omitempty"`
	// AnySender is set if the next hop has also refused a probe with a sender that it used to accept.
	AnySender bool `json:"any_sender,omitempty"`
	// UnknownDomain is set if the domain was not found. That is a typing error unless it has accepted mail before.
	UnknownDomain bool `json:"-"`
}

// Tracker holds the recent results of all scopes. It is safe for concurrent use.
type Tracker struct {
	mu      sync.Mutex // guards all below
	windows map[Kind]map[Scope]*window
	// version counts the changes. It starts at the time, so that it does not repeat after a restart.
	version int64
}

// NewTracker returns an empty Tracker.
func NewTracker() *Tracker {
	r := &Tracker{windows: map[Kind]map[Scope]*window{}, version: time.Now().UnixNano()}
	for _, kind := range kinds {
		r.windows[kind] = map[Scope]*window{}
	}
	return r
}

// Add records a result at the time now, in the window of each of its scopes. It ignores an unknown domain that has
// never accepted mail, since that is a typing error.
func (r *Tracker) Add(result Result, now time.Time) {
	s := newSample(&result, now)
	r.mu.Lock()
	defer r.mu.Unlock()
	if result.Failure != nil && result.Failure.UnknownDomain && !r.hasSucceededLocked(&result.Mail, Domain) {
		return
	}
	r.version++
	for _, kind := range kinds {
		if scope, ok := result.scope(kind); ok && r.countsLocked(&result, kind) {
			r.windowLocked(scope).add(s, r.version)
		}
	}
}

// countsLocked reports whether a result counts in its scope of a kind. Untrusted clients must not be able to cause
// an incident, so their mail counts only if it succeeds or the relay is at fault. The exception is a client that
// seems to have lost its permission: its address was ours, or is private and uses one of our senders.
func (r *Tracker) countsLocked(result *Result, kind Kind) bool {
	switch {
	case !result.Untrusted:
		return true
	case result.Failure == nil || result.Failure.Local:
		return kind == All || kind == Router
	case !result.Inbound:
		return false
	case kind == Sender:
		address, _ := netip.ParseAddr(result.Client)
		return (address.IsPrivate() || address.IsLoopback()) && r.hasSucceededLocked(&result.Mail, Sender)
	}
	return kind == Client && r.hasSucceededLocked(&result.Mail, Client)
}

// hasSucceededLocked reports whether the mail's scope of a kind has had a success.
func (r *Tracker) hasSucceededLocked(m *Mail, kind Kind) bool {
	w := r.findLocked(m, kind)
	return w != nil && w.hasSucceeded
}

// findLocked returns the window of the mail's scope of a kind, or nil.
func (r *Tracker) findLocked(m *Mail, kind Kind) *window {
	scope, _ := m.scope(kind)
	return r.windows[kind][scope]
}

// windowLocked returns the window of a scope, which it creates if necessary.
func (r *Tracker) windowLocked(s Scope) *window {
	windows := r.windows[s.Kind]
	if w := windows[s]; w != nil {
		return w
	}
	if len(windows) >= maxScopes {
		evict(windows)
	}
	s.Name = strings.Clone(s.Name) // it may point into a message
	w := &window{scope: s}
	windows[s] = w
	return w
}

// evict removes a quarter of the windows: first those with a single result, such as per-message return paths, then
// the least recently used, and last those with failures.
func evict(windows map[Scope]*window) {
	rank := func(w *window) int {
		if w.failures >= minMessages {
			return 3
		}
		return min(len(w.samples), 2)
	}
	sorted := slices.SortedFunc(maps.Values(windows), func(a, b *window) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.version, b.version))
	})
	for _, w := range sorted[:len(sorted)/4] {
		delete(windows, w.scope)
	}
}

// Update holds new results of a scope, for another node or a later process.
type Update struct {
	Scope
	HasSucceeded bool     `json:"worked,omitempty"`
	Samples      []sample `json:"samples,omitempty"`
}

// Cursor returns a number that changes whenever the record does.
func (r *Tracker) Cursor() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.version
}

// Changes returns what has changed since a cursor, and the next cursor. The first cursor is 0.
func (r *Tracker) Changes(cursor int64) (updates []Update, next int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cursor > r.version {
		cursor = 0
	}
	for _, windows := range r.windows {
		for _, w := range windows {
			if w.version > cursor {
				updates = append(updates, Update{w.scope, w.hasSucceeded, w.changes(cursor)})
			}
		}
	}
	return updates, r.version
}

// Merge adds the results of another node or an earlier process.
func (r *Tracker) Merge(updates []Update) {
	for _, u := range updates {
		if slices.Contains(kinds, u.Kind) { // a later version may have more
			r.mergeUpdate(u)
		}
	}
}

// mergeUpdate adds the results of one scope.
func (r *Tracker) mergeUpdate(u Update) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.version++
	w := r.windowLocked(u.Scope)
	w.hasSucceeded = w.hasSucceeded || u.HasSucceeded
	for _, s := range u.Samples {
		w.add(s, r.version)
	}
}
