package kv

import (
	"cmp"
	"fmt"
	"slices"

	"quorumta/queue/state"
)

// Usage is how much of its budget an account uses.
type Usage struct {
	state.EntryAccount
	// Entries and Bytes cover all shards.
	Entries int
	Bytes   uint64
	// MaxShardBytes is the most that one shard holds, in bytes. Limit applies to it.
	MaxShardBytes uint64
}

// Usage returns the usage of every class, each followed by the applications that have entries in it.
func (b *Store) Usage() []Usage {
	all := map[state.EntryAccount]Usage{}
	for _, class := range state.EntryClasses() {
		all[state.EntryAccount{Class: class}] = Usage{}
	}
	b.mu.Lock()
	for _, s := range b.shards {
		for account, bytes := range s.usage {
			u := all[account]
			u.Bytes += bytes
			u.MaxShardBytes = max(u.MaxShardBytes, bytes)
			for other, keys := range s.keys {
				if other == account || (account.Application == "" && other.Class == account.Class) {
					u.Entries += len(keys)
				}
			}
			all[account] = u
		}
	}
	b.mu.Unlock()
	list := make([]Usage, 0, len(all))
	for account, u := range all {
		u.EntryAccount = account
		if u.Entries > 0 || account.Application == "" {
			list = append(list, u)
		}
	}
	slices.SortFunc(list, func(a, b Usage) int {
		return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(a.Application, b.Application))
	})
	return list
}

// fullError returns an ErrFull that names the budget for which a shard has rejected n. The cache may lag, or
// the shard may predate budgets, so it cannot always name one.
func (b *Store) fullError(shard uint16, n *state.Entry) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.cacheLocked(shard)
	before := uint64(0)
	if old, ok := s.entries[n.Key]; ok {
		before = old.Cost()
	}
	account, ok := s.usage.Exceeded(state.AccountOf(n.Key), before, n.Cost())
	if !ok {
		return fmt.Errorf("%w on shard %d; 'quorumta cluster usage' shows what it holds", ErrFull, shard)
	}
	return &budgetError{account, shard}
}

// budgetError is an ErrFull that is caused by one account's budget.
type budgetError struct {
	account state.EntryAccount
	shard   uint16
}

// Error implements error.
func (e *budgetError) Error() string {
	owner := "the cluster"
	if e.account.Application != "" {
		owner = "application " + e.account.Application
	}
	return fmt.Sprintf("%s has used up its budget for %s (%d KiB on shard %d); remove entries or shorten their text, or add shards",
		owner, e.account.Class.Budget().Name, e.account.Limit()>>10, e.shard)
}

// Unwrap returns ErrFull.
func (*budgetError) Unwrap() error { return ErrFull }

// tooManyPendingLocked reports whether the key's account has maxLocalWrites pending writes of other keys. Each
// account has its own limit, so that none can block another while a shard is unavailable.
func (b *Store) tooManyPendingLocked(key string) bool {
	if _, known := b.localWrites[key]; known || len(b.localWrites) < maxLocalWrites {
		return false
	}
	return b.pendingByAccount[state.AccountOf(key)] >= maxLocalWrites
}

// setLocalLocked stores a local write, replacing any other with the same key.
func (b *Store) setLocalLocked(w *localWrite) {
	if b.localWrites[w.Key] == nil {
		b.pendingByAccount[state.AccountOf(w.Key)]++
	}
	b.localWrites[w.Key] = w
}

// dropLocalLocked removes the local write with the key, which must exist.
func (b *Store) dropLocalLocked(key string) {
	b.pendingByAccount[state.AccountOf(key)]--
	delete(b.localWrites, key)
}
