package policy

import (
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"

	"quorumta/internal/memo"
)

// Names holds the names that the configuration defines for expressions.
type Names struct {
	// Nets and Lists are keyed by name. A nil value is bound later by Bind.
	Nets  map[string][]netip.Prefix
	Lists map[string][]string
	// Includes holds the entries of Nets that combine others, with the names of those. "!" marks an exception.
	Includes map[string][]string
	// Lookups lists the names of tables, all of which are bound later.
	Lookups []string
	// Filters and Rates list the valid names for filters.NAME and rates.NAME.
	Filters, Rates []string
	// Applications lists the names of the declared applications, for the list applications.
	Applications []string
	// Hostname is the relay's own name, for the constant hostname.
	Hostname string
	// Zone is this node's zone or "", for the constant zone.
	Zone string
	// Environment holds the values of env.NAME.
	Environment map[string]string
	// Memo, if set, shares checked expressions with other environments.
	Memo *memo.Store
}

// Table implements lookups.NAME. It must be safe for concurrent use, and must normalize case and spelling of
// keys itself. The key of the null sender is "<>", and "" is never looked up. Parts of the key that appear in
// a result, such as $1 of a pattern, must pass through Mark, so that untrusted input is never interpreted.
type Table interface {
	// Find looks up the key and then its fallback keys, most specific first.
	Find(ctx context.Context, key string) (text string, found bool, err error)
	// Get looks up only the exact key.
	Get(ctx context.Context, key string) (text string, found bool, err error)
	// MayBlock reports whether lookups may be slow. A slow table is queried only if the result depends on it,
	// with a timeout, and once per key and transaction.
	MayBlock() bool
}

// SkippingTable is a Table that supports Input.SkipHoldEntries.
type SkippingTable interface {
	// LookupExcept is like Find, or like Get unless fallbacks is set. It ignores the entries whose value skip selects.
	LookupExcept(ctx context.Context, key string, fallbacks bool, skip func(value string) bool) (text string, found bool, err error)
}

// NetSet implements nets.NAME. It must be safe for concurrent use.
type NetSet interface {
	Contains(netip.Addr) bool
	// Match is like Contains, and also returns the prefix length of the network that contains the address.
	Match(netip.Addr) (bits int, ok bool)
}

// NameSet implements lists.NAME. It must be safe for concurrent use, and must normalize case and spelling
// itself.
type NameSet interface{ Contains(string) bool }

// Bind replaces the values of the given names and leaves other names unchanged. Compiled expressions see the
// new values, and may be evaluated concurrently. An expression that uses an unbound name fails.
func (e *Env) Bind(nets map[string]NetSet, lists map[string]NameSet, lookups map[string]Table) {
	bindAll(e.nets, nets)
	bindAll(e.lists, lists)
	bindAll(e.lookups, lookups)
}

// binding holds the current value of a name, which is nil until the name is bound.
type binding[T any] struct{ value atomic.Pointer[T] }

// bindAll stores each value in the binding of the same name, ignoring undeclared names.
func bindAll[T any](bindings map[string]*binding[T], values map[string]T) {
	for name, value := range values {
		if b := bindings[name]; b != nil {
			b.value.Store(&value)
		}
	}
}

// errUnbound returns the error for a name that is not bound yet.
func errUnbound(name string) error { return fmt.Errorf("%s has not been loaded yet", name) }
