package deadletter

import (
	"cmp"
	"slices"

	"quorumta/queue/state"
)

// The limits of a shard's undelivered messages.
const (
	maxMessages = 10_000
	maxBytes    = 256_000_000
	// In a full shard, all untrusted clients together are entitled to 1/untrustedShare of each limit.
	untrustedShare = 10
)

// account is the undelivered mail of one application, in the order of eviction.
type account struct {
	untrusted bool
	messages  []state.Undelivered
	used      int64
}

// chooseEvictions returns the messages that must go for the rest to be within the limits. trusted reports whether
// the relay knows the address of a client that has not authenticated.
func chooseEvictions(all []state.Undelivered, trusted func(ip string) bool) []state.Undelivered {
	kept, bySize := trim(all, maxBytes, func(u *state.Undelivered) int64 { return u.Size }, trusted)
	_, byCount := trim(kept, maxMessages, func(*state.Undelivered) int64 { return 1 }, trusted)
	return append(bySize, byCount...)
}

// trim evicts messages until their total cost is within limit. Each is taken from the largest application, among
// untrusted clients for as long as they exceed their share.
func trim(all []state.Undelivered, limit int64, cost func(*state.Undelivered) int64, trusted func(string) bool) (kept, evicted []state.Undelivered) {
	var total, untrusted int64
	for i := range all {
		total += cost(&all[i])
	}
	if total <= limit {
		return all, nil
	}
	accounts := groupByAccount(all, cost, trusted)
	for _, a := range accounts {
		if a.untrusted {
			untrusted += a.used
		}
	}
	for total > limit {
		largest := &account{}
		for _, a := range accounts {
			if a.used > largest.used && (a.untrusted || untrusted <= limit/untrustedShare) {
				largest = a
			}
		}
		freed := cost(&largest.messages[0])
		evicted = append(evicted, largest.messages[0])
		largest.messages = largest.messages[1:]
		largest.used -= freed
		total -= freed
		if largest.untrusted {
			untrusted -= freed
		}
	}
	for _, a := range accounts {
		kept = append(kept, a.messages...)
	}
	return kept, evicted
}

// isUntrusted reports whether a message is not from one of our own clients.
func isUntrusted(u *state.Undelivered, trusted func(ip string) bool) bool {
	return u.Client != "" && !trusted(u.Client)
}

// groupByAccount returns the accounts of the messages. An account first loses the mail whose bounces may still
// arrive, and then its dead letters, each oldest first.
func groupByAccount(all []state.Undelivered, cost func(*state.Undelivered) int64, trusted func(string) bool) []*account {
	type key struct {
		owner     string
		untrusted bool
	}
	sorted := slices.SortedStableFunc(slices.Values(all), func(a, b state.Undelivered) int {
		return cmp.Or(cmp.Compare(min(a.Failed, 1), min(b.Failed, 1)), a.Since.Compare(b.Since))
	})
	var accounts []*account
	byKey := map[key]*account{}
	for _, u := range sorted {
		k := key{u.Owner, isUntrusted(&u, trusted)}
		a := byKey[k]
		if a == nil {
			a = &account{untrusted: k.untrusted}
			byKey[k] = a
			accounts = append(accounts, a)
		}
		a.messages = append(a.messages, u)
		a.used += cost(&u)
	}
	return accounts
}
