package state

import (
	"maps"
	"slices"
	"strings"

	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// EntryClass is a class of shared entries with its own budget. The numbers are stored and must not change.
type EntryClass uint8

// The classes of shared entries.
const (
	ClassOther EntryClass = iota
	ClassOperator
	ClassAudit
	ClassThrottling
	ClassWarmUp
	ClassTLSPolicies
	ClassTLSReports
	ClassSuppressions
	ClassWebhooks
	ClassCredentials
)

// EntryBudget is what a class of shared entries may use of one shard, in bytes.
type EntryBudget struct {
	// Name is the class's name for operators.
	Name  string
	Total uint64
	// Application limits each application, and is 0 if the entries do not belong to applications. An application
	// can always use Guaranteed, even if others have exhausted Total.
	Application, Guaranteed uint64
}

// entryBudgets and entryClassByPrefix apply from format version 11. Changing either of them needs a new format
// version, or replicas would diverge.
var (
	entryBudgets = [...]EntryBudget{
		ClassOther:        {Name: "other", Total: 2 << 20},
		ClassOperator:     {Name: "suspensions", Total: 8 << 20},
		ClassAudit:        {Name: "audit", Total: 8 << 20},
		ClassThrottling:   {Name: "throttling", Total: 4 << 20},
		ClassWarmUp:       {Name: "warm-up", Total: 4 << 20},
		ClassTLSPolicies:  {Name: "mta-sts", Total: 4 << 20},
		ClassTLSReports:   {Name: "tls-reports", Total: 4 << 20},
		ClassSuppressions: {Name: "suppressions", Total: 24 << 20, Application: 6 << 20, Guaranteed: 512 << 10},
		ClassWebhooks:     {Name: "webhooks", Total: 4 << 20, Application: 512 << 10, Guaranteed: 128 << 10},
		ClassCredentials:  {Name: "credentials", Total: 4 << 20, Application: 64 << 10, Guaranteed: 16 << 10},
	}
	// entryClassByPrefix maps the first segment of a key to its class. In a class with a limit for each application,
	// the second segment is the application's name.
	entryClassByPrefix = map[string]EntryClass{
		"suspend": ClassOperator, "reroute": ClassOperator, "audit": ClassAudit, "learnt": ClassThrottling,
		"warm-up": ClassWarmUp, "mta-sts": ClassTLSPolicies, "tls-rpt": ClassTLSReports, "tls-rpt-by": ClassTLSReports,
		"suppressed": ClassSuppressions, "webhook": ClassWebhooks, "posted": ClassWebhooks,
		"credential": ClassCredentials, // written from formatversion.Credentials
	}
)

// entryOverheadBytes is added to the size of each entry, so that a budget also limits their number.
const entryOverheadBytes = 64

// EntryClasses returns all classes.
func EntryClasses() []EntryClass {
	all := make([]EntryClass, len(entryBudgets))
	for i := range all {
		all[i] = EntryClass(i)
	}
	return all
}

// Budget returns the class's budget.
func (c EntryClass) Budget() EntryBudget { return entryBudgets[c] }

// EntryAccount is what shared entries are charged to: one application within a class or, if Application is "",
// the whole class.
type EntryAccount struct {
	Class       EntryClass
	Application string
}

// AccountOf returns the account of the shared entry with the key.
func AccountOf(key string) EntryAccount {
	prefix, rest, _ := strings.Cut(key, "/")
	a := EntryAccount{Class: entryClassByPrefix[prefix]}
	if a.Class.Budget().Application > 0 {
		a.Application, _, _ = strings.Cut(rest, "/")
	}
	return a
}

// Limit returns the most that the account may use of one shard, in bytes.
func (a EntryAccount) Limit() uint64 {
	if a.Application != "" {
		return a.Class.Budget().Application
	}
	return a.Class.Budget().Total
}

// Cost returns the bytes that the entry is charged.
func (n *Entry) Cost() uint64 { return n.size() + entryOverheadBytes }

// EntryUsage holds the bytes that accounts use of one shard. The entry of a class includes its applications.
type EntryUsage map[EntryAccount]uint64

// Charge records that the cost of one of an account's entries has changed. A missing entry costs 0.
func (u EntryUsage) Charge(a EntryAccount, before, after uint64) {
	u[a] += after - before
	if a.Application != "" {
		u[EntryAccount{Class: a.Class}] += after - before
	}
}

// Exceeded returns the account whose budget forbids changing the cost of one of a's entries, if there is one. A
// change that does not grow is always allowed, so an account that was over its budget before format version 11
// keeps its entries, and can renew and delete them.
func (u EntryUsage) Exceeded(a EntryAccount, oldCost, newCost uint64) (EntryAccount, bool) {
	if newCost <= oldCost {
		return EntryAccount{}, false
	}
	class := EntryAccount{Class: a.Class}
	newUsage := u[a] + newCost - oldCost
	switch {
	case newUsage > a.Limit():
		return a, true
	case a.Application != "" && newUsage > a.Class.Budget().Guaranteed && u[class]+newCost-oldCost > class.Limit():
		return class, true
	}
	return EntryAccount{}, false
}

// usageRow is the stored usage of an account. It exists while the usage is above 0.
type usageRow struct{ bytes uint64 }

// describeUsageRow encodes or decodes a usageRow.
func describeUsageRow(f *codec.Fields, u *usageRow) { f.Uint64(1, &u.bytes) }

// usageKey returns the storage key of an account's usage.
func usageKey(a EntryAccount) string {
	return string(keys.UsageKey(byte(a.Class), applicationHash(a.Application)))
}

// chargeEntry updates the stored usage for an entry whose cost is about to change. It reports false, and changes
// nothing, if the change exceeds a budget. The first charge of a shard counts its existing entries.
func chargeEntry(r Reader, w Writer, sum *entryTotals, key string, before, after uint64, mode event.Budget) bool {
	account := AccountOf(key)
	usage := EntryUsage{}
	if sum.budgeted {
		for _, a := range []EntryAccount{account, {Class: account.Class}} {
			if row, ok := readRow(r, []byte(usageKey(a)), describeUsageRow); ok {
				usage[a] = row.bytes
			}
		}
	} else {
		EachEntry(r, "", func(n Entry) bool {
			usage.Charge(AccountOf(n.Key), 0, n.Cost())
			return true
		})
	}
	if _, exceeded := usage.Exceeded(account, before, after); exceeded && mode != event.BudgetExempt {
		return false
	}
	usage.Charge(account, before, after)
	rows := map[string]usageRow{}
	for a, bytes := range usage {
		rows[usageKey(a)] = usageRow{rows[usageKey(a)].bytes + bytes} // two names can have the same number
	}
	for _, k := range slices.Sorted(maps.Keys(rows)) {
		if row := rows[k]; row.bytes > 0 {
			w.Set([]byte(k), codec.Append(nil, &row, describeUsageRow))
		} else {
			w.Delete([]byte(k))
		}
	}
	sum.budgeted = true
	return true
}
