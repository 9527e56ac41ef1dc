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
			nets[name] = withheldNets{"the file of nets." + name, gaps}
		}
	}
	lists := map[string]policy.NameSet{}
	for name := range o.lists {
		if f.HasStandIn("lists." + name) {
			lists[name] = withheldNames{"the file of lists." + name, gaps}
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

// withheldNames is a list whose entries are unavailable.
type withheldNames withheldTable

// Contains implements policy.NameSet.
func (s withheldNames) Contains(string) bool {
	s.gaps.Assume(s.name)
	return false
}

// withheldNets is a set of networks whose entries are unavailable.
type withheldNets withheldTable

// Contains implements policy.NetSet.
func (s withheldNets) Contains(addr netip.Addr) bool {
	_, ok := s.Match(addr)
	return ok
}

// Match implements policy.NetSet.
func (s withheldNets) Match(netip.Addr) (bits int, ok bool) {
	s.gaps.Assume(s.name)
	return 0, false
}
