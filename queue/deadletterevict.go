package queue

import (
	"cmp"
	"slices"

	"quorumta/queue/state"
)

// The limits of a shard's undelivered messages from untrusted clients. The mail of our own clients has none.
const (
	maxUntrustedDeadLetters     = 10_000
	maxUntrustedDeadLetterBytes = 256_000_000
)

// evictionAccount is the undelivered mail of one application, in the order of eviction.
type evictionAccount struct {
	messages []state.Undelivered
	used     int64
}

// chooseEvictions returns the messages that must go for the rest to be within the limits.
func chooseEvictions(all []state.Undelivered) []state.Undelivered {
	kept, bySize := evictToLimit(all, maxUntrustedDeadLetterBytes, func(u *state.Undelivered) int64 { return u.Size })
	_, byCount := evictToLimit(kept, maxUntrustedDeadLetters, func(*state.Undelivered) int64 { return 1 })
	return append(bySize, byCount...)
}

// evictToLimit evicts messages until their total cost is within limit. Each is taken from the largest application.
func evictToLimit(all []state.Undelivered, limit int64, cost func(*state.Undelivered) int64) (kept, evicted []state.Undelivered) {
	var total int64
	for i := range all {
		total += cost(&all[i])
	}
	if total <= limit {
		return all, nil
	}
	accounts := groupByAccount(all, cost)
	for total > limit {
		largest := &evictionAccount{}
		for _, a := range accounts {
			if a.used > largest.used {
				largest = a
			}
		}
		freed := cost(&largest.messages[0])
		evicted = append(evicted, largest.messages[0])
		largest.messages = largest.messages[1:]
		largest.used -= freed
		total -= freed
	}
	for _, a := range accounts {
		kept = append(kept, a.messages...)
	}
	return kept, evicted
}

// groupByAccount returns the accounts of the messages. An account first loses the mail whose bounces may still
// arrive, and then its dead letters, each oldest first.
func groupByAccount(all []state.Undelivered, cost func(*state.Undelivered) int64) []*evictionAccount {
	sorted := slices.SortedStableFunc(slices.Values(all), func(a, b state.Undelivered) int {
		return cmp.Or(cmp.Compare(min(a.Failed, 1), min(b.Failed, 1)), a.Since.Compare(b.Since))
	})
	var accounts []*evictionAccount
	byOwner := map[string]*evictionAccount{}
	for _, u := range sorted {
		a := byOwner[u.Owner]
		if a == nil {
			a = new(evictionAccount)
			byOwner[u.Owner] = a
			accounts = append(accounts, a)
		}
		a.messages = append(a.messages, u)
		a.used += cost(&u)
	}
	return accounts
}
