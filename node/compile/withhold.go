package compile

import (
	"context"
	"net/netip"
	"strconv"

	"quorumta/config"
	"quorumta/policy"
)

// GapRecorder is told when an expression or a router needs a withheld table.
type GapRecorder interface {
	// RecordMissing returns the error with which a lookup fails.
	RecordMissing(name string) error
	// Assume reports that a set, which cannot fail, has been treated as empty.
	Assume(name string)
}

// Withhold replaces the tables of f that need a server, or whose files have stand-ins, with tables that report to gaps. It
// returns the lookups for routers, and a function that binds the expressions of f to the tables of o again.
func (o *OpenedTables) Withhold(f *config.File, gaps GapRecorder) (tables map[string]*Table, restore func()) {
	tables = map[string]*Table{}
	original := map[string]policy.Table{}
	lookups := map[string]policy.Table{}
	for i, l := range f.Lookups {
		tables[l.Name] = o.Tables[l.Name]
		if l.IsLocal() && !f.HasStandIn("lookups["+strconv.Itoa(i)+"]") {
			continue
		}
		withheld := withheldTable{"the lookup " + l.Name, gaps}
		original[l.Name] = o.Tables[l.Name].Table
		lookups[l.Name] = withheld
		tables[l.Name] = &Table{Table: withheld, Items: withheldItems(withheld)}
	}
	nets := map[string]policy.NetSet{}
	for name := range o.nets {
		if f.HasStandIn("nets." + name) {
			nets[name] = withheldSet[netip.Addr]{"the file of nets." + name, gaps}
		}
	}
	lists := map[string]policy.NameSet{}
	for name := range o.lists {
		if f.HasStandIn("lists." + name) {
			lists[name] = withheldSet[string]{"the file of lists." + name, gaps}
		}
	}
	f.Env().Bind(nets, lists, lookups)
	return tables, func() { f.Env().Bind(o.nets, o.lists, original) }
}

// withheldTable is a policy.Table whose lookups fail.
type withheldTable struct {
	name string
	gaps GapRecorder
}

// Find implements policy.Table.
func (t withheldTable) Find(ctx context.Context, key string) (string, bool, error) {
	return t.Get(ctx, key)
}

// Get implements policy.Table.
func (t withheldTable) Get(context.Context, string) (string, bool, error) {
	return "", false, t.gaps.RecordMissing(t.name)
}

// MayBlock implements policy.Table. Such a table is queried only if the result depends on it.
func (withheldTable) MayBlock() bool { return true }

// withheldItems is a withheldTable for redirects.
type withheldItems withheldTable

// Find fails.
func (t withheldItems) Find(context.Context, ...string) ([]string, string, error) {
	return nil, "", t.gaps.RecordMissing(t.name)
}

// withheldSet is a set of networks or names whose entries are unavailable.
type withheldSet[T any] struct {
	name string
	gaps GapRecorder
}

// Contains implements policy.NetSet and policy.NameSet.
func (s withheldSet[T]) Contains(T) bool {
	s.gaps.Assume(s.name)
	return false
}
