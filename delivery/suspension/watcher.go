package suspension

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/delivery/limit"
	"quorumta/internal/timeutil"
	"quorumta/queue/state"
)

// EntryStore is the queue's store of shared key-value entries. It is called concurrently.
type EntryStore interface {
	// EachEntry calls f for each entry whose key starts with prefix.
	EachEntry(prefix string, f func(key, value string, until time.Time))
	// EntriesChanged returns a channel that is closed at the next change, also of EntriesLoaded.
	EntriesChanged() <-chan struct{}
	// EntriesLoaded reports whether this node has loaded all existing entries.
	EntriesLoaded() bool
	// SetEntry writes an entry and waits until it is committed.
	SetEntry(ctx context.Context, key, value string, until time.Time) error
}

// Options configure a Watcher. All fields except Node, Domains and Accounts are required. The functions are called
// concurrently.
type Options struct {
	Entries EntryStore
	// OperatorChanged returns a channel that is closed when a suspension or routing override may have changed.
	OperatorChanged func() <-chan struct{}
	// Node is this node's name. If it is "", all adaptive throttling applies to all nodes.
	Node string
	// Domains are the relay's own domains, in which user@domain and user are the same login.
	Domains []string
	// Accounts returns all known names of a login's account.
	Accounts func(login string) []string
	// NormalHops returns the keys of the configured next hops that the routers choose for recipient n. known is false
	// if a lookup has failed.
	NormalHops func(m *state.Message, n uint32) (hops []string, known bool)
	// OnChange is called when the entries have changed.
	OnChange func()
	// Spawn runs f in the background, with a context that lasts as long as delivery results are being
	// recorded.
	Spawn func(f func(context.Context))
	Now   func() time.Time
	Log   *slog.Logger
	// ThrottleCounter counts adaptive throttling actions.
	ThrottleCounter metric.Int64Counter
}

// Watcher keeps a process's List current and applies adaptive throttling. It is safe for concurrent use.
type Watcher struct {
	o          Options
	list       List
	entries    []Entry  // from which known was built
	publishing sync.Map // keys of the throttles being written
	// running is closed once Run has read the entries that this node has, and loaded once they are complete.
	running, loaded chan struct{}
	// waitDeadline returns when Wait stops waiting for loaded. The first call sets it.
	waitDeadline func() time.Time
}

// Site is a destination that can be suspended.
type Site interface {
	// Names returns the destination's key and host names.
	Names() (key string, hosts []string)
}

// NewWatcher returns a Watcher, which is empty until Run is called.
func NewWatcher(o Options) *Watcher {
	return &Watcher{
		o: o, list: List{node: o.Node, domains: o.Domains, accounts: o.Accounts}, running: make(chan struct{}), loaded: make(chan struct{}),
		waitDeadline: sync.OnceValue(func() time.Time { return time.Now().Add(initialLoadTimeout) }),
	}
}

// Wait blocks until the existing suspensions are loaded, initialLoadTimeout has passed since the first call, or ctx is
// canceled.
func (w *Watcher) Wait(ctx context.Context) {
	select {
	case <-w.running:
		timeutil.SleepOrWake(ctx, time.Until(w.waitDeadline()), w.loaded)
	case <-ctx.Done():
	}
}

// minReloadInterval is the minimum time between two reads of the entries, unless an operator has changed one. Mail that
// is accepted after the operator's command has returned must obey it.
const minReloadInterval = 100 * time.Millisecond

// initialLoadTimeout limits how long the first delivery waits for the existing suspensions. A shard without a leader
// must not block it, so the saved decisions of that shard apply instead (PROTOCOL 72).
const initialLoadTimeout = 5 * time.Second

// Run keeps the Watcher's list current until ctx is canceled.
func (w *Watcher) Run(ctx context.Context) {
	markRunning := sync.OnceFunc(func() { close(w.running) })
	markLoaded := sync.OnceFunc(func() { close(w.loaded) })
	for ctx.Err() == nil {
		changed := w.o.Entries.EntriesChanged()
		operatorChanged := w.o.OperatorChanged()
		complete := w.o.Entries.EntriesLoaded()
		nextExpiry := w.Refresh()
		markRunning()
		if complete {
			markLoaded()
		}
		wait := time.Hour
		if !nextExpiry.IsZero() {
			wait = max(nextExpiry.Sub(w.o.Now()), 0)
		}
		// The first sleep limits the rate of reloads. The second ends at the next expiry or change.
		timeutil.SleepOrWake(ctx, minReloadInterval, operatorChanged)
		timeutil.SleepOrWake(ctx, wait, changed)
	}
}

// Refresh reads the entries once, and returns their earliest expiry, if any. It must not be called during Run.
func (w *Watcher) Refresh() (nextExpiry time.Time) {
	var entries []Entry
	for _, prefix := range []string{SuspensionPrefix, ThrottlePrefix, ReroutePrefix} {
		w.o.Entries.EachEntry(prefix, func(key, value string, until time.Time) {
			entries = append(entries, Entry{Key: key, Value: value, Until: until})
		})
	}
	if !slices.Equal(entries, w.entries) {
		w.entries = entries
		nextExpiry = w.list.Set(entries)
		w.o.OnChange()
	} else if len(entries) > 0 {
		nextExpiry = w.list.Set(entries)
	}
	return nextExpiry
}

// Throttling returns the combined effect of the throttles for a destination key, a Site.BaseKey key or a
// site.AddressKey.
func (w *Watcher) Throttling(key string) (l limit.Throttling) {
	if w.list.IsEmpty() {
		return l
	}
	l.Suspended = w.list.addressSuspended(key, w.o.Now())
	throttles := w.list.Throttles(key, w.o.Now())
	l.Scale = lowestScale(throttles).Scale
	for _, one := range throttles {
		l.Connections = max(l.Connections, one.Connections)
		l.Factor = max(l.Factor, one.Factor)
		if one.Avoid != "" {
			l.Avoid = append(l.Avoid, one.Avoid)
		}
		if one.Pool != "" {
			l.Pool = one.Pool
		}
	}
	return l
}

// Unsuspended returns the recipients that are not suspended by application, sender, login or domain. It does not modify
// its argument.
func (w *Watcher) Unsuspended(m *state.Message, recipients []uint32) []uint32 {
	if w.list.IsEmpty() {
		return recipients
	}
	now := w.o.Now()
	if w.list.ApplicationSuspensionKey(m.Accepted.Owner(), now) != "" {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(recipients), func(n uint32) bool {
		return w.list.MailSuspensionKey(m.Accepted.Envelope.From, m.Accepted.Client.Login, m.Recipients[n].Address.Domain, now) != ""
	})
}

// OverrideHosts returns the routing override for recipient n: its own or that of the message, or else that of its
// domain, or else that of its next hop, or nil. The last two do not apply to the commands and files of an alias. known
// is false if the override of a next hop may apply, but a lookup has failed.
func (w *Watcher) OverrideHosts(m *state.Message, n uint32) (hosts []string, known bool) {
	hosts = m.HostsOf(n)
	r := &m.Recipients[n]
	if len(hosts) > 0 || r.Item != "" || w.list.IsEmpty() {
		return hosts, true
	}
	if domainHosts := w.list.OverrideHosts(r.Address.Domain, w.o.Now()); domainHosts != nil {
		return domainHosts, true
	}
	return w.list.hopOverrideHosts(func() ([]string, bool) { return w.o.NormalHops(m, n) }, w.o.Now())
}

// IsSuspended reports whether the destination is suspended.
func (w *Watcher) IsSuspended(s Site) bool {
	if w.list.IsEmpty() {
		return false
	}
	key, hosts := s.Names()
	return w.list.SiteSuspensionKey(key, hosts, w.o.Now()) != ""
}

// SuspendedBy returns the key of the entry that suspends recipient n, or "". s is its destination, or nil if unknown.
func (w *Watcher) SuspendedBy(m *state.Message, n uint32, s Site) (key string) {
	now := w.o.Now()
	key = w.list.ApplicationSuspensionKey(m.Accepted.Owner(), now)
	if key == "" {
		key = w.list.MailSuspensionKey(m.Accepted.Envelope.From, m.Accepted.Client.Login, m.Recipients[n].Address.Domain, now)
	}
	if key == "" && s != nil {
		site, hosts := s.Names()
		key = w.list.SiteSuspensionKey(site, hosts, now)
	}
	return key
}
