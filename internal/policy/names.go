package policy

import (
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"
)

// Names are what an operator has named for expressions.
type Names struct {
	// Nets and Lists are known by name; one that is nil is bound later (Bind).
	Nets  map[string][]netip.Prefix
	Lists map[string][]string
	// Lookups are the names of tables, which are all bound later.
	Lookups []string
	// Filters and Rates are those that filters.NAME and rates.NAME are known of.
	Filters, Rates []string
	// Hostname is the relay's own name: hostname.
	Hostname string
	// Zone is where this node is, or "": zone.
	Zone string
	// Environment is what env.NAME stands for.
	Environment map[string]string
}

// Table answers lookups.NAME. It is asked by many goroutines at once, with keys as
// people write them: it knows about capitals and other spellings. The null sender is
// "<>", and "" is never asked for. Where a text has parts of the key in it, as $1 of a
// pattern, these go through Mark: what strangers wrote is only ever text.
type Table interface {
	// Find tries what a key stands for, nearest first.
	Find(ctx context.Context, key string) (text string, found bool, err error)
	// Get asks for the key alone.
	Get(ctx context.Context, key string) (text string, found bool, err error)
	// Waits reports whether an answer may take its time: the table is asked only where
	// nothing else decides, within a time, and once in a transaction for each key.
	Waits() bool
}

// NetSet is what nets.NAME stands for; safe for concurrent use.
type NetSet interface{ Contains(netip.Addr) bool }

// NameSet is what lists.NAME stands for; safe for concurrent use. It takes texts as
// they come, and knows about capitals and other spellings.
type NameSet interface{ Contains(string) bool }

// Bind gives names what they stand for, in the place of what they stood for; those
// that are not mentioned keep it. Expressions that are compiled already see it, and
// may be evaluated meanwhile. A name that nothing is bound to is an error where an
// expression asks for it.
func (e *Env) Bind(nets map[string]NetSet, lists map[string]NameSet, lookups map[string]Table) {
	bindAll(e.nets, nets)
	bindAll(e.lists, lists)
	bindAll(e.lookups, lookups)
}

// binding is what a name stands for: nothing, until something is bound to it.
type binding[T any] struct{ to atomic.Pointer[T] }

func bindAll[T any](names map[string]*binding[T], to map[string]T) {
	for name, value := range to {
		if b := names[name]; b != nil {
			b.to.Store(&value)
		}
	}
}

// errUnbound is the error for a name that stands for nothing yet.
func errUnbound(name string) error { return fmt.Errorf("%s has not been loaded yet", name) }
