package suspension

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/delivery/limit"
	"quorumta/queue/state"
)

// Notes are those that all nodes know, as the queue has them. They are asked from many
// goroutines.
type Notes interface {
	// EachNote calls f for the notes whose keys have a prefix.
	EachNote(prefix string, f func(key, value string, until time.Time))
	// NotesChanged returns what is closed when notes have changed since the call.
	NotesChanged() <-chan struct{}
	// NotesKnown reports whether all notes are known that were written before.
	NotesKnown() bool
	// Note puts one on record, and returns when it is.
	Note(ctx context.Context, key, value string, until time.Time) error
}

// Options say what a Watcher works with; every field is needed but Domains and Accounts. The functions are
// called from many goroutines.
type Options struct {
	Notes Notes
	// Domains are the relay's, in which a login is the same as without one; nil: there are none.
	Domains []string
	// Accounts are all names of a login's account, as far as is known; nil: none is.
	Accounts func(login string) []string
	// Changes is called when orders have changed.
	Changes func()
	// Spawn runs f, with a context that ends with the recording of outcomes.
	Spawn func(f func(context.Context))
	Now   func() time.Time
	Log   *slog.Logger
	// Lessons counts what was learnt.
	Lessons metric.Int64Counter
}

// Watcher is the one of a process; safe for concurrent use.
type Watcher struct {
	o        Options
	known    List
	learning sync.Map // keys of what is being learnt
	informed chan struct{}
}

// Site is a site of a process.
type Site interface {
	// Names are its key and the names of its hosts.
	Names() (key string, hosts []string)
}

// NewWatcher makes a watcher that knows no orders before Run.
func NewWatcher(o Options) *Watcher {
	return &Watcher{o: o, known: List{domains: o.Domains, accounts: o.Accounts}, informed: make(chan struct{})}
}

// Wait waits until the watcher knows the orders that were given before it began, or
// has waited for long enough to hear of them; or until ctx ends.
func (w *Watcher) Wait(ctx context.Context) {
	select {
	case <-w.informed:
	case <-ctx.Done():
	}
}

// obeyPause is the shortest time between two looks at the orders.
const obeyPause = 100 * time.Millisecond

// patience is how long delivery waits, after a start, until all orders are known
// that may have been given before: a shard without a leader must not stop it.
const patience = 5 * time.Second

// Run keeps the orders up to date until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var known []Note
	began, informed := w.o.Now(), false
	for ctx.Err() == nil {
		changed := w.o.Notes.NotesChanged()
		complete := w.o.Notes.NotesKnown() || w.o.Now().Sub(began) > patience
		var notes []Note
		for _, prefix := range []string{Suspensions, Lessons, Reroutes} {
			w.o.Notes.EachNote(prefix, func(key, value string, until time.Time) {
				notes = append(notes, Note{Key: key, Value: value, Until: until})
			})
		}
		var ends time.Time
		if !slices.Equal(notes, known) {
			known, ends = notes, w.known.Set(notes)
			w.o.Changes()
		} else if len(notes) > 0 {
			ends = w.known.Set(notes)
		}
		wait := time.Hour
		if complete && !informed {
			informed = true
			close(w.informed)
		}
		if !informed {
			wait = obeyPause
		}
		if !ends.IsZero() && informed {
			wait = max(ends.Sub(w.o.Now()), 0)
		}
		idle(ctx, obeyPause, nil)
		idle(ctx, wait, changed)
	}
}

// idle waits for a time, or until the channel is closed, or ctx ends.
func idle(ctx context.Context, d time.Duration, changed <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-changed:
	case <-timer.C:
	}
}

// Learnt is what was learnt of a site by its key, or of a place.
func (w *Watcher) Learnt(key string) (l limit.Learnt) {
	if w.known.None() {
		return l
	}
	for _, one := range w.known.Lessons(key, w.o.Now()) {
		l.Connections = max(l.Connections, one.Connections)
		l.Factor = max(l.Factor, one.Factor)
		l.Scale = max(l.Scale, one.Scale)
		if one.Avoid != "" {
			l.Avoid = append(l.Avoid, one.Avoid)
		}
		if one.Pool != "" {
			l.Pool = one.Pool
		}
	}
	return l
}

// Free are those of the recipients whose mail need not wait by an order about
// sender, login or domain. The list given stays as it is.
func (w *Watcher) Free(m *state.Message, recipients []uint32) []uint32 {
	if w.known.None() {
		return recipients
	}
	now := w.o.Now()
	return slices.DeleteFunc(slices.Clone(recipients), func(n uint32) bool {
		return w.known.Mail(m.Accepted.Envelope.From, m.Accepted.Client.Login, m.Recipients[n].Address.Domain, now) != ""
	})
}

// Hosts are those by which an operator wants a recipient's mail to go: that of the message, or else that
// of its domain. nil: the routers say. A command or a file of an alias has no domain.
func (w *Watcher) Hosts(m *state.Message, n uint32) []string {
	if r := &m.Recipients[n]; len(m.Hosts) == 0 && r.Item == "" && !w.known.None() {
		return w.known.Hosts(r.Address.Domain, w.o.Now())
	}
	return m.Hosts
}

// Waits reports whether the mail of a site is to wait by an order.
func (w *Watcher) Waits(s Site) bool {
	if w.known.None() {
		return false
	}
	key, hosts := s.Names()
	return w.known.Site(key, hosts, w.o.Now()) != ""
}

// By is the key of the note by which a recipient's mail waits; "": of none. s is
// its site, nil where that is not known.
func (w *Watcher) By(m *state.Message, n uint32, s Site) (key string) {
	now := w.o.Now()
	key = w.known.Mail(m.Accepted.Envelope.From, m.Accepted.Client.Login, m.Recipients[n].Address.Domain, now)
	if key == "" && s != nil {
		site, hosts := s.Names()
		key = w.known.Site(site, hosts, now)
	}
	return key
}
